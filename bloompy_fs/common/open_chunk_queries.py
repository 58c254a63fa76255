"""The messages with which a NameNode asks DataNodes about a chunk that an HDFS client is writing."""

from bloompy import Bloom, channel


class PipelineMessages(Bloom):
    """The channels for measuring and recovering open chunks. A chunk is *open* while an HDFS client writes it.

    In both replies, `is_intact` says whether the replica is certain to have all bytes that its DataNode has acknowledged.
    """

    __batch__ = "all"

    # The NameNode `nn` asks how many bytes of an open chunk readers may see. `probe` identifies the question.
    length_request = channel("@address: str, nn: str, chunk: int, probe: str")
    # The DataNode `node` answers that question.
    length_reply = channel("@nn: str, node: str, chunk: int, probe: str, length: int, is_intact: bool")
    # The NameNode `nn` tells a DataNode to stop the writer of an open chunk, and to keep its bytes under the new id `generation`.
    recovery_request = channel("@address: str, nn: str, chunk: int, generation: int")
    # The DataNode `node` has stopped the writer, and has `length` bytes of the chunk.
    recovery_reply = channel("@nn: str, node: str, generation: int, length: int, is_intact: bool")
