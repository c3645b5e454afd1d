"""The keys of the log in Redis, and the Lua scripts that change them.

Redis runs a script in one step: other clients and the append-only file see all its changes or none. Most scripts answer
with a list whose first item is ``ok``, or says what is wrong; ``epoch`` means that Redis contains another log.

    {norikv-vizd}:stream           the windows, in field w of each entry, see ``entry``
    {norikv-vizd}:log              the epoch and its start; the position of the head; the last fencing token
    {norikv-vizd}:nodes            node -> token:origin, the daemon that may append its events
    {norikv-vizd}:keyframes        epoch seq events end -> the state at this position
    {norikv-vizd}:folds            the same -> the other parts of the newest keyframes
    {norikv-vizd}:daemon:<origin>  the number of the last window that this daemon has appended; it expires
    {norikv-vizd}:notifications    their sender, and what was sent: ``vizd/diagnosis/notify/redis_store.py``
    {norikv-vizd}:pages            the same for the pages in ``/metrics``: ``vizd/diagnosis/notify/page_service.py``
    {norikv-vizd}:addresses        host name of --watch -> its last IP addresses, separated by spaces
    {norikv-vizd}:cluster          the first --cluster-name that a daemon of this database has had

The braces keep the keys on one node of a Redis Cluster. An origin is one run of a daemon. Most scripts are f-strings,
in which the braces of Lua are doubled.
"""

__all__ = [
    "ADOPT",
    "APPEND",
    "CHANGE_EPOCH",
    "CHECK_POSITION",
    "CLAIM",
    "CLUSTER_NAME",
    "DROP_KEYFRAMES",
    "FIND_START",
    "FOLDS",
    "KEYFRAMES",
    "LOG",
    "MAX_NODES",
    "NODES",
    "OPEN",
    "PRUNE_KEYFRAMES",
    "STREAM",
    "TRIM",
    "TRIM_BYTES",
    "WATCHED_ADDRESSES",
    "daemon_key",
]

STREAM = "{norikv-vizd}:stream"
LOG = "{norikv-vizd}:log"
NODES = "{norikv-vizd}:nodes"
KEYFRAMES = "{norikv-vizd}:keyframes"
FOLDS = "{norikv-vizd}:folds"
WATCHED_ADDRESSES = "{norikv-vizd}:addresses"
CLUSTER_NAME = "{norikv-vizd}:cluster"

MAX_NODES = 65_536
"""If Redis has this many claims, ``CLAIM`` deletes a random one, whose node then has to be claimed again. The limit is
far above the size of a cluster.
"""
DAEMON_EXPIRES_S = 7 * 86_400
"""A window whose answer was lost must be sent again within this time. Otherwise it would be stored twice."""
MAX_MEASURED_WINDOWS = 20_000
"""``TRIM_BYTES`` adds up the sizes of at most this many windows, because Redis serves no other client meanwhile."""


def daemon_key(origin: str) -> str:
    """Return the key with the number of the last window that the daemon ``origin`` has appended."""
    return f"{{norikv-vizd}}:daemon:{origin}"


TIME = """
-- The time of Redis in milliseconds since the Unix epoch, as text.
local function now()
  local time = redis.call('TIME')
  return string.format('%.0f', tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000))
end
"""

OPEN = f"""{TIME}
-- Create a log with a new epoch if there is none. Return the epoch of the log. If there is one, this writes nothing, so
-- that a daemon can also start while Redis refuses writes.
local log, stream = unpack(KEYS)
local new_epoch = ARGV[1]
local epoch = redis.call('HGET', log, 'epoch')
if epoch then return epoch end
redis.call('HSET', log, 'epoch', new_epoch, 'since', now())
redis.call('DEL', stream)
return new_epoch
"""

CHECK_POSITION = f"""{TIME}
-- Check that a daemon can continue to read at its ReadPoint. The answers are:
--   ok, seq, time       it can; seq is that of the newest window
--   behind, seq         the log has lost windows that the daemon has read
--   trimmed, seq        the last entry that it has read is no longer in the stream
--   elsewhere, epoch    this is another log, and the daemon has stored windows on another server after it was created
--   epoch               this is another log, which the daemon can join
local log, stream, daemon = unpack(KEYS)
local my_epoch, my_seq, my_id, my_start, own_number, own_ms = unpack(ARGV)
local epoch, seq, since = unpack(redis.call('HMGET', log, 'epoch', 'seq', 'since'))
if epoch ~= my_epoch then
  -- If this log existed while the daemon still stored its windows on another server, it lacks them.
  if since and tonumber(since) < tonumber(own_ms) then return {{'elsewhere', epoch}} end
  return {{'epoch'}}
end
seq = seq or '0'
if tonumber(seq) < tonumber(my_seq) then return {{'behind', seq}} end
local last_number = redis.call('GET', daemon)
if last_number and tonumber(last_number) < tonumber(own_number) then return {{'behind', seq}} end

-- After a failover, two servers can have the same epoch, the same seq and the same ids for different windows. So the
-- content is compared. An entry is [id, [field, content]].
local entry = redis.call('XRANGE', stream, my_id, my_id)[1]
if entry and string.sub(entry[2][2], 1, #my_start) ~= my_start then return {{'behind', seq}} end
if not entry and my_id ~= '0-0' then
  -- The entry was trimmed if the stream starts after it. Otherwise it was lost.
  local function split(id)
    local ms, counter = string.match(id, '^(%d+)-(%d+)$')
    return tonumber(ms), tonumber(counter)
  end
  local first = redis.call('XRANGE', stream, '-', '+', 'COUNT', 1)[1]
  if first then
    local ms, counter = split(first[1])
    local my_ms, my_counter = split(my_id)
    if ms > my_ms or (ms == my_ms and counter > my_counter) then return {{'trimmed', seq}} end
  end
  return {{'behind', seq}}
end
return {{'ok', seq, now()}}
"""

CHANGE_EPOCH = f"""{TIME}
-- Give a log that has lost its newest windows another epoch. The keyframes before its end are still valid.
local log, keyframes, folds = unpack(KEYS)
local old_epoch, new_epoch = unpack(ARGV)
if redis.call('HGET', log, 'epoch') ~= old_epoch then return 'ok' end
redis.call('HSET', log, 'epoch', new_epoch, 'since', now())
local last_seq = tonumber(redis.call('HGET', log, 'seq') or '0')
for _, hash in ipairs({{keyframes, folds}}) do
  for _, name in ipairs(redis.call('HKEYS', hash)) do
    local epoch, seq, rest = string.match(name, '^(%x+) (%d+)(.*)$')
    if epoch == old_epoch and tonumber(seq) <= last_seq then
      redis.call('HSET', hash, new_epoch .. ' ' .. seq .. rest, redis.call('HGET', hash, name))
    end
    redis.call('HDEL', hash, name)
  end
end
return 'ok'
"""

FIND_START = """
-- Return the seq before the oldest window, and the name of the newest complete keyframe from which a daemon can start,
-- or ''. The daemon also needs the window before the keyframe, to find its place in the stream.
local stream, keyframes, folds = unpack(KEYS)
local my_epoch = ARGV[1]
local first = redis.call('XRANGE', stream, '-', '+', 'COUNT', 1)[1]
local first_seq = first and string.match(first[2][2], '^1 (%d+) ')
local trimmed_seq = tonumber(first_seq or '1') - 1
local newest_name, newest_seq = '', trimmed_seq
for _, name in ipairs(redis.call('HKEYS', folds)) do
  local epoch, seq = string.match(name, '^(%x+) (%d+) %d+ %d+$')
  if epoch == my_epoch and tonumber(seq) > newest_seq and redis.call('HEXISTS', keyframes, name) == 1 then
    newest_name, newest_seq = name, tonumber(seq)
  end
end
return {trimmed_seq, newest_name}
"""

PRUNE_KEYFRAMES = """
-- Delete the keyframes that are not needed: those of another epoch, those before the first window, and the other parts
-- of all but the newest ones. A daemon whose epoch has ended deletes nothing. Return how many values were deleted.
local log, keyframes, folds = unpack(KEYS)
local my_epoch, first_seq, complete_count = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
if redis.call('HGET', log, 'epoch') ~= my_epoch then return 0 end
local function prune(hash, kept_count)
  local names = redis.call('HKEYS', hash)
  local usable = {}
  for _, name in ipairs(names) do
    local epoch, seq = string.match(name, '^(%x+) (%d+) %d+ %d+$')
    if epoch == my_epoch and tonumber(seq) >= first_seq then
      usable[#usable + 1] = {name = name, seq = tonumber(seq)}
    else
      redis.call('HDEL', hash, name)
    end
  end
  table.sort(usable, function(one, other) return one.seq > other.seq end)
  for index = kept_count + 1, #usable do redis.call('HDEL', hash, usable[index].name) end
  return #names - math.min(#usable, kept_count)
end
return prune(keyframes, math.huge) + prune(folds, complete_count)
"""

APPEND = f"""{TIME}
-- Append a window and trim the stream; a limit of 0 trims nothing. After the named arguments follow node and token for
-- each node in the window. The answers are:
--   ok, time          the window is stored
--   again             it was stored before
--   lacks             the previous window of this daemon is missing
--   stale, nodes...   nothing is stored, because the tokens of these nodes are no longer valid
--   epoch             nothing is stored, because this is another log
local log, stream, nodes, daemon = unpack(KEYS)
local my_epoch, origin, number, opened, length, events, oldest_id, max_windows, kept_seq, window = unpack(ARGV, 1, 10)
local epoch, last_seq, last_end, total_events = unpack(redis.call('HMGET', log, 'epoch', 'seq', 'end', 'events'))
if epoch ~= my_epoch then return {{'epoch'}} end
local last_number = redis.call('GET', daemon)
if last_number and tonumber(last_number) >= tonumber(number) then return {{'again'}} end
if last_number and tonumber(last_number) + 1 < tonumber(number) then return {{'lacks'}} end
local stale = {{'stale'}}
for index = 11, #ARGV, 2 do
  local node, token = ARGV[index], ARGV[index + 1]
  if redis.call('HGET', nodes, node) ~= token .. ':' .. origin then stale[#stale + 1] = node end
end
if #stale > 1 then return stale end

local function text(value) return string.format('%.0f', value) end
local seq = text(tonumber(last_seq or '0') + 1)
local events_before = tonumber(total_events or '0')
-- Windows never overlap, also if different daemons have appended them.
local start = math.max(tonumber(opened), tonumber(last_end or '0'))
local ending = math.max(start + 1, tonumber(opened) + tonumber(length))
local header = {{'1', seq, text(events_before), last_end or '-', text(start), text(ending), origin, number}}
redis.call('XADD', stream, '*', 'w', table.concat(header, ' ') .. '\\n' .. window)
redis.call('HSET', log, 'seq', seq, 'end', text(ending), 'events', text(events_before + tonumber(events)))
redis.call('SET', daemon, number, 'EX', {DAEMON_EXPIRES_S})
if oldest_id ~= '0' then redis.call('XTRIM', stream, 'MINID', '~', oldest_id) end
if max_windows ~= '0' then
  -- The daemon can't count these windows itself, because it may not have read the newest ones.
  local needed_windows = tonumber(seq) - tonumber(kept_seq) + 1
  redis.call('XTRIM', stream, 'MAXLEN', '~', text(math.max(tonumber(max_windows), needed_windows)))
end
return {{'ok', now()}}
"""

TRIM = """
-- For a Redis whose memory is full, because it refuses APPEND as a whole. Delete the windows that are too old or, if
-- there are none, the oldest eighth. Return how many were deleted. This does not spare the windows of a keyframe,
-- because a small Redis would then stall for good.
local log, stream = unpack(KEYS)
local epoch, oldest_id, min_windows = unpack(ARGV)
if redis.call('HGET', log, 'epoch') ~= epoch then return 0 end
if oldest_id ~= '0' then
  local deleted = redis.call('XTRIM', stream, 'MINID', '~', oldest_id)
  if deleted > 0 then return deleted end
end
local windows = redis.call('XLEN', stream)
local kept = math.max(tonumber(min_windows), windows - math.ceil(windows / 8))
return redis.call('XTRIM', stream, 'MAXLEN', kept)
"""

TRIM_BYTES = f"""
-- For a Redis that is too full for a keyframe. Delete the oldest windows whose sizes add up to the given bytes, or none
-- if too few would be left. Return how many were deleted.
local log, stream = unpack(KEYS)
local epoch, missing_bytes, min_windows = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
if redis.call('HGET', log, 'epoch') ~= epoch then return 0 end
local windows = redis.call('XLEN', stream)
local from_id = '-'
for count = 1, math.min(windows - min_windows, {MAX_MEASURED_WINDOWS}) do
  local entry = redis.call('XRANGE', stream, from_id, '+', 'COUNT', 1)[1]
  missing_bytes = missing_bytes - #entry[2][2]
  if missing_bytes <= 0 then return redis.call('XTRIM', stream, 'MAXLEN', windows - count) end
  from_id = '(' .. entry[1]
end
return 0
"""

DROP_KEYFRAMES = """
-- For a full Redis with no windows left to trim. Delete all keyframes if they have at least the given bytes. Return 1
-- if they were deleted, else 0.
local log, keyframes, folds = unpack(KEYS)
local epoch, min_bytes, size_bytes = ARGV[1], tonumber(ARGV[2]), 0
if redis.call('HGET', log, 'epoch') ~= epoch then return 0 end
for _, hash in ipairs({keyframes, folds}) do
  for _, name in ipairs(redis.call('HKEYS', hash)) do
    size_bytes = size_bytes + redis.call('HSTRLEN', hash, name)
  end
end
if size_bytes < min_bytes then return 0 end
redis.call('DEL', keyframes, folds)
return 1
"""

CLAIM = f"""
-- Assign a node to this daemon. Return its token and the newest seq.
local log, nodes = unpack(KEYS)
local my_epoch, origin, node = unpack(ARGV)
local epoch, seq = unpack(redis.call('HMGET', log, 'epoch', 'seq'))
if epoch ~= my_epoch then return {{'epoch'}} end
local token = redis.call('HINCRBY', log, 'tokens', 1)
if redis.call('HLEN', nodes) >= {MAX_NODES} then
  redis.call('HDEL', nodes, redis.call('HRANDFIELD', nodes))
end
redis.call('HSET', nodes, node, token .. ':' .. origin)
return {{'ok', tostring(token), seq or '0'}}
"""

ADOPT = """
-- After the named arguments follow pairs of a node and its silent daemon. Assign the nodes that no other daemon has
-- claimed in the meantime to this daemon. Return the newest seq, then node and token for each of them.
local log, nodes = unpack(KEYS)
local my_epoch, origin = unpack(ARGV, 1, 2)
local epoch, seq = unpack(redis.call('HMGET', log, 'epoch', 'seq'))
if epoch ~= my_epoch then return {'epoch'} end
local adopted = {'ok', seq or '0'}
for index = 3, #ARGV, 2 do
  local node, silent_origin = ARGV[index], ARGV[index + 1]
  local claim = redis.call('HGET', nodes, node)
  if not claim or string.match(claim, ':(.*)$') == silent_origin then
    local token = redis.call('HINCRBY', log, 'tokens', 1)
    redis.call('HSET', nodes, node, token .. ':' .. origin)
    adopted[#adopted + 1] = node
    adopted[#adopted + 1] = tostring(token)
  end
end
return adopted
"""
