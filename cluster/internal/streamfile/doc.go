// Package streamfile stores the segment files of streams. A segment file is an immutable copy of a range of one stream's messages.
//
// The package knows nothing of Raft, and does not decide which files are needed. It never returns a message that it has not verified. Its
// memory and its open files are bounded, apart from one catalog entry per file. A Copy reads and verifies a file from any
// Source, such as the local disk or an object store.
//
// # Names
//
// All files of a node are in one directory. A name consists of the fields of the file's ID, so Open reads only the directory:
//
//	GROUP-QUEUE-FIRST-LAST-SIZE-CHECKSUM.stream   a complete file; the checksum is hexadecimal
//	GROUP-QUEUE-FIRST-LAST-SIZE-CHECKSUM.part     a download, which survives a restart
//	GROUP-QUEUE-FIRST-LAST-SIZE-CHECKSUM.orphan   a file that is set aside; further copies end in .2.orphan and so on
//	GROUP-QUEUE-FIRST-N.tmp                       a file that is being written; Open deletes it
//
// A file gets its final name only after it is synced, and enters the catalog only after the directory is synced.
//
// # Formats
//
// Fixed-width numbers are little-endian. uv is an unsigned varint, and sv a signed one. A file is a header, blocks and an index:
//
//	header  magic "WSF" and the format u8, blocks u32, group u64, queue u64, first u64, last u64, size u64,
//	        body bytes (format 1) or chunks (format 2) u64, oldest i64, newest i64, checksum u64
//	index   for each block: offset u64, first sequence number u32 (minus the file's first), checksum u32, newest time i64
//
// The replicated state and the name hold the file's checksum, which covers the rest of the header and the index. The index holds a checksum
// of each block. A reader therefore detects corruption as well as an intact file with other content. It needs three ranges of a file: the
// header, the index and the blocks that it wants. All replicas write the same bytes.
//
// # Format 2
//
// From level 5, a block is one or more chunks, each of which identifies and verifies itself:
//
//	magic f7 c2, time i64, CRC-32 (IEEE) of the data u32, offset in the file uv, first sequence number uv (minus the file's first),
//	unused sequence numbers before it uv, count uv, length of the data uv, entries uv (0: message form),
//	[length of the envelopes uv, their CRC-32C u32], CRC-32C of the preceding fields u32, data, [envelopes]
//
// A chunk is one run of the log. A run of more than 1 MiB in message form is cut from its start into chunks with as many entries as fit.
// A chunk is in wire form (see queue.StreamChunk), unless it has a message of another protocol, more than 65,535 entries or more than
// 1 MiB. The conversion of other protocols' messages may differ between releases, so its result must not be stored. A block ends before
// the chunk that would take it past 32 KiB, and its checksum combines the CRCs of its chunks' headers.
//
// The upper half of the file's checksum is its key, and the lower half a CRC-32C. The key is a hash of the segment's range and nanosecond
// times. The CRC of a chunk's header starts from the group, the queue, the file's first sequence number and the key. A scan that knows only
// the file's name therefore accepts neither another file's chunk nor an imitation in a message's body. A salvaged part inherits the key.
//
// # Format 1
//
//	block   one or more chunks, each: count uv, time sv (minus the time of the block's previous chunk), length uv, messages
//	        before a chunk that follows unused sequence numbers: a zero byte, their count uv
//
// The file's checksum is a CRC-64 (ECMA), and a block's is the CRC-32C of its bytes. Consecutive entries with the same time form one chunk.
// A block ends before the entry that would take it past 32 KiB, so a larger entry has a block of its own. Only the index can verify a
// block, so a file that has lost its index and any block but the last cannot be salvaged: see reindex.go.
//
// # Locks
//
// Store.naming and Store.checking are taken before Store.mu.
package streamfile
