"""Lua scripts for Redis, which runs each in one step. Other clients and the append-only file see all its changes or
none.

    {norikv-vizd}:stream           the windows, in field w of each entry, see ``entry``
    {norikv-vizd}:log              epoch and since when; seq, end and total events of the newest window; issued tokens
    {norikv-vizd}:nodes            node -> token:origin, the daemon that may append its events
    {norikv-vizd}:keyframes        epoch seq events end -> the state at this position
    {norikv-vizd}:folds            the same -> the other parts of the newest keyframes
    {norikv-vizd}:daemon:<origin>  the number of the last window that this daemon has appended; it expires
    {norikv-vizd}:notifications    the daemon that sends them, and what was sent, see ``vizd/notify/stores.py``

The braces keep the keys on one node of a Redis Cluster. An origin is one run of a daemon.
"""

__all__ = [
    "ADOPT",
    "APPEND",
    "CLAIM",
    "FOLDS",
    "KEYFRAMES",
    "LOG",
    "MAX_NODES",
    "NODES",
    "OPEN",
    "CHANGE_EPOCH",
    "CHECK_POSITION",
    "STREAM",
    "TRIM",
    "daemon_key",
]

STREAM, LOG, NODES, KEYFRAMES, FOLDS = (
    f"{{norikv-vizd}}:{name}" for name in ("stream", "log", "nodes", "keyframes", "folds")
)
MAX_NODES = 65_536
"""Tokens that Redis keeps. Beyond it, any of them is deleted, and the daemon only has to claim that node again."""
DAEMON_EXPIRES_S = 7 * 86_400
"""A window whose answer was lost must be sent again within this time. Otherwise it would be stored twice."""


def daemon_key(origin: str) -> str:
    """See the module."""
    return f"{{norikv-vizd}}:daemon:{origin}"


TIME = """
local function now()
  local time = redis.call('TIME')
  return string.format('%.0f', tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000))
end
"""

OPEN = f"""{TIME}
-- KEYS log stream; ARGV epoch. Create a log with this epoch if there is none. Return the epoch of the log. If there is
-- one, this writes nothing, so that a daemon can also start while Redis refuses writes.
local epoch = redis.call('HGET', KEYS[1], 'epoch')
if epoch then return epoch end
redis.call('HSET', KEYS[1], 'epoch', ARGV[1], 'since', now())
redis.call('DEL', KEYS[2])
return ARGV[1]
"""

CHECK_POSITION = f"""{TIME}
-- KEYS log stream daemon; ARGV epoch, seq of the head, id and first bytes of its entry, number and time of the newest
-- window of this daemon that it has read. Check that a reader can continue there. Return the newest seq and the time.
-- After a failover, two servers can have the same epoch, the same seq and the same ids for different windows.
local log = redis.call('HMGET', KEYS[1], 'epoch', 'seq', 'since')
if log[1] ~= ARGV[1] then
  if log[3] and tonumber(log[3]) < tonumber(ARGV[6]) then return {{'elsewhere', log[1]}} end
  return {{'epoch'}}
end
local seq = log[2] or '0'
local last = redis.call('GET', KEYS[3])
if tonumber(seq) < tonumber(ARGV[2]) or (last and tonumber(last) < tonumber(ARGV[5])) then return {{'behind', seq}} end
local mine = redis.call('XRANGE', KEYS[2], ARGV[3], ARGV[3])[1]
if mine and string.sub(mine[2][2], 1, #ARGV[4]) ~= ARGV[4] then return {{'behind', seq}} end
if not mine and ARGV[3] ~= '0-0' then
  local first = redis.call('XRANGE', KEYS[2], '-', '+', 'COUNT', 1)[1]
  local function parts(id) return string.match(id, '^(%d+)-(%d+)$') end
  if first then
    local ms, n = parts(first[1])
    local my_ms, my_n = parts(ARGV[3])
    ms, n, my_ms, my_n = tonumber(ms), tonumber(n), tonumber(my_ms), tonumber(my_n)
    if ms > my_ms or (ms == my_ms and n > my_n) then return {{'trimmed', seq}} end
  end
  return {{'behind', seq}}
end
return {{'ok', seq, now()}}
"""

CHANGE_EPOCH = f"""{TIME}
-- KEYS log keyframes folds; ARGV old epoch, new epoch. The log has lost its newest windows and needs another epoch. The
-- keyframes before its end are still valid.
if redis.call('HGET', KEYS[1], 'epoch') ~= ARGV[1] then return 'ok' end
redis.call('HSET', KEYS[1], 'epoch', ARGV[2], 'since', now())
local last = tonumber(redis.call('HGET', KEYS[1], 'seq') or '0')
for at = 2, 3 do
  for _, name in ipairs(redis.call('HKEYS', KEYS[at])) do
    local epoch, seq, rest = string.match(name, '^(%x+) (%d+)(.*)$')
    if epoch == ARGV[1] and tonumber(seq) <= last then
      redis.call('HSET', KEYS[at], ARGV[2] .. ' ' .. seq .. rest, redis.call('HGET', KEYS[at], name))
    end
    redis.call('HDEL', KEYS[at], name)
  end
end
return 'ok'
"""

APPEND = f"""{TIME}
-- KEYS log stream nodes daemon
-- ARGV epoch origin number opened length events minid maxlen window, then node token for each node in it; if minid or
-- maxlen is 0, it trims nothing
local log = redis.call('HMGET', KEYS[1], 'epoch', 'seq', 'end', 'events')
if log[1] ~= ARGV[1] then return {{'epoch'}} end
local last = redis.call('GET', KEYS[4])
if last and tonumber(last) >= tonumber(ARGV[3]) then return {{'again'}} end
if last and tonumber(last) + 1 < tonumber(ARGV[3]) then return {{'lacks'}} end
local stale = {{'stale'}}
for at = 10, #ARGV, 2 do
  if redis.call('HGET', KEYS[3], ARGV[at]) ~= ARGV[at + 1] .. ':' .. ARGV[2] then
    stale[#stale + 1] = ARGV[at]
  end
end
if #stale > 1 then return stale end
local seq, events = tonumber(log[2] or '0'), tonumber(log[4] or '0')
-- The window begins after the end of the previous one, also if another daemon has appended that. Windows never overlap,
-- so there is a time between them.
local opened = tonumber(ARGV[4])
local start = math.max(opened, tonumber(log[3] or '0'))
local ending = math.max(start + 1, opened + tonumber(ARGV[5]))
local function text(number) return string.format('%.0f', number) end
local header = table.concat(
  {{'1', text(seq + 1), text(events), log[3] or '-', text(start), text(ending), ARGV[2], ARGV[3]}}, ' ')
redis.call('XADD', KEYS[2], '*', 'w', header .. '\\n' .. ARGV[9])
redis.call('HSET', KEYS[1], 'seq', text(seq + 1), 'end', text(ending), 'events', text(events + tonumber(ARGV[6])))
redis.call('SET', KEYS[4], ARGV[3], 'EX', {DAEMON_EXPIRES_S})
if ARGV[7] ~= '0' then redis.call('XTRIM', KEYS[2], 'MINID', '~', ARGV[7]) end
if ARGV[8] ~= '0' then redis.call('XTRIM', KEYS[2], 'MAXLEN', '~', ARGV[8]) end
return {{'ok', now()}}
"""

TRIM = """
-- KEYS log stream; ARGV epoch minid least. For a Redis whose memory is full, because it refuses APPEND as a whole.
-- Delete the windows that are too old or, if there are none, the oldest eighth, but keep the least number of windows.
-- Return how many were deleted.
if redis.call('HGET', KEYS[1], 'epoch') ~= ARGV[1] then return 0 end
local gone = 0
if ARGV[2] ~= '0' then gone = redis.call('XTRIM', KEYS[2], 'MINID', '~', ARGV[2]) end
if gone > 0 then return gone end
local kept = redis.call('XLEN', KEYS[2])
return redis.call('XTRIM', KEYS[2], 'MAXLEN', math.max(tonumber(ARGV[3]), kept - math.ceil(kept / 8)))
"""

CLAIM = f"""
-- KEYS log nodes; ARGV epoch origin node. Assign the node to this daemon. Return its token and the newest seq.
local log = redis.call('HMGET', KEYS[1], 'epoch', 'seq')
if log[1] ~= ARGV[1] then return {{'epoch'}} end
local token = redis.call('HINCRBY', KEYS[1], 'tokens', 1)
if redis.call('HLEN', KEYS[2]) >= {MAX_NODES} then
  redis.call('HDEL', KEYS[2], redis.call('HRANDFIELD', KEYS[2]))
end
redis.call('HSET', KEYS[2], ARGV[3], token .. ':' .. ARGV[2])
return {{'ok', tostring(token), log[2] or '0'}}
"""

ADOPT = """
-- KEYS log nodes; ARGV epoch origin, then for each node its number and the origin that it should have. Assign the nodes
-- that still have this origin to this daemon. Return the newest seq, then node and token for each of them.
local log = redis.call('HMGET', KEYS[1], 'epoch', 'seq')
if log[1] ~= ARGV[1] then return {'epoch'} end
local adopted = {'ok', log[2] or '0'}
for at = 3, #ARGV, 2 do
  local held = redis.call('HGET', KEYS[2], ARGV[at])
  if not held or string.match(held, ':(.*)$') == ARGV[at + 1] then
    local token = redis.call('HINCRBY', KEYS[1], 'tokens', 1)
    redis.call('HSET', KEYS[2], ARGV[at], token .. ':' .. ARGV[2])
    adopted[#adopted + 1] = ARGV[at]
    adopted[#adopted + 1] = tostring(token)
  end
end
return adopted
"""
