// Package streamfile stores the segment files of streams. A segment file is an immutable copy of a range of one stream's messages.
//
// The package knows nothing of Raft, and does not decide which files are needed. It never returns a message that it has not verified. Its
// memory and its open files are bounded, apart from one catalog entry per file.
//
// # Names
//
// All files of a node are in one directory. A name consists of the fields of the file's ID, so Open reads only the directory:
//
//	GROUP-QUEUE-FIRST-LAST-SIZE-CHECKSUM.stream   a complete file; the checksum is hexadecimal
//	GROUP-QUEUE-FIRST-LAST-SIZE-CHECKSUM.part     a download, which survives a restart
//	GROUP-QUEUE-FIRST-LAST-SIZE-CHECKSUM.orphan   a file that a forced recovery has set aside; the store ignores it
//	GROUP-QUEUE-FIRST-N.tmp                       a file that is being written; Open deletes it
//
// A file gets its final name only after it is synced, and enters the catalog only after the directory is synced.
//
// # Format
//
// Fixed-width numbers are little-endian. uv is an unsigned varint, and sv a signed one.
//
//	header  magic "WSF" and version 1, blocks u32, group u64, queue u64, first u64, last u64, size u64,
//	        body bytes u64, oldest i64, newest i64, checksum u64
//	block   one or more chunks, each: count uv, time sv (minus the time of the block's previous chunk), length uv, messages
//	        before a chunk that follows unused sequence numbers: a zero byte, their count uv
//	index   for each block: offset u64, first sequence number u32 (minus the file's first), CRC-32C u32, newest time i64
//
// The checksum is the CRC-64 (ECMA) of the rest of the header and the index. The replicated state holds the checksum, and the index holds
// the CRC of each block. A reader therefore detects corruption as well as an intact file with other content.
//
// The content depends only on the messages and their times, so all replicas write the same bytes. Consecutive entries with the same time
// form one chunk. A block ends before the entry that would take it past 32 KiB, so a larger entry has a block of its own.
//
// # Locks
//
// Store.naming is taken before Store.mu.
package streamfile
