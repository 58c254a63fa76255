"""The storage of chunks on a DataNode's disk. A chunk is a piece of a file; HDFS calls it a block.

The storage code knows chunks by number only. It knows nothing about the file system's paths or about the network. Where to begin:

- `file_format.py` defines the layout of a chunk file, and reads one.
- `store.py` manages the chunk files of one directory, which it reaches through `directory.py`.
- `disk_file_writer.py` appends to one chunk file.
- `free_space.py` decides whether there is room for more chunks.
- `append_verification.py` decides when an append must verify the bytes before it.
- `open_replicas.py` adds what HDFS clients need while they write a chunk: visible lengths and lease recovery.
"""
