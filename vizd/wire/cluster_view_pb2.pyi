from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ClusterView(_message.Message):
    __slots__ = ("epoch", "nodes", "shards")
    class Node(_message.Message):
        __slots__ = ("id", "addr", "role")
        ID_FIELD_NUMBER: _ClassVar[int]
        ADDR_FIELD_NUMBER: _ClassVar[int]
        ROLE_FIELD_NUMBER: _ClassVar[int]
        id: str
        addr: str
        role: str
        def __init__(self, id: _Optional[str] = ..., addr: _Optional[str] = ..., role: _Optional[str] = ...) -> None: ...
    class Replica(_message.Message):
        __slots__ = ("node_id", "leader")
        NODE_ID_FIELD_NUMBER: _ClassVar[int]
        LEADER_FIELD_NUMBER: _ClassVar[int]
        node_id: str
        leader: bool
        def __init__(self, node_id: _Optional[str] = ..., leader: _Optional[bool] = ...) -> None: ...
    class Shard(_message.Message):
        __slots__ = ("id", "replicas")
        ID_FIELD_NUMBER: _ClassVar[int]
        REPLICAS_FIELD_NUMBER: _ClassVar[int]
        id: int
        replicas: _containers.RepeatedCompositeFieldContainer[ClusterView.Replica]
        def __init__(self, id: _Optional[int] = ..., replicas: _Optional[_Iterable[_Union[ClusterView.Replica, _Mapping]]] = ...) -> None: ...
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    nodes: _containers.RepeatedCompositeFieldContainer[ClusterView.Node]
    shards: _containers.RepeatedCompositeFieldContainer[ClusterView.Shard]
    def __init__(self, epoch: _Optional[int] = ..., nodes: _Optional[_Iterable[_Union[ClusterView.Node, _Mapping]]] = ..., shards: _Optional[_Iterable[_Union[ClusterView.Shard, _Mapping]]] = ...) -> None: ...
