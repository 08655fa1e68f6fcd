// Package log is the single write path to a node's disk: a segmented log that all Raft groups on the node
// share. One writer goroutine batches the appends of all groups into one write and one sync. StoreLogs
// returns after that sync.
//
// The log knows groups and indexes, but nothing about queues. Raft "releases" an entry once a snapshot covers it. The Live
// interface tells the log which messages in the released entries are still needed. The log guarantees that:
//
//   - Acknowledged data that is still needed survives a crash.
//   - Data that was voided or compacted does not come back.
//   - Corrupt data is reported and never served.
//
// Run returns an error if a write or sync fails, or takes longer than the stall timeout. Nothing is retried, and the process must
// stop. The only exception is a shortage of file descriptors, which is not a disk failure. Writes then wait for a descriptor, and
// reads fail.
//
// Some exported names use older terms. Adopt ingests a snapshot payload, Reclaim and Rewritten refer to
// compaction, Thin compacts a batch, and Damage means corruption.
//
// # Files
//
// The log directory holds a lock file and the segments. Segments are numbered consecutively in hexadecimal: 0000000000000001.seg.
// A compacted segment replaces a range of segments. Its name consists of the first number in that range and a generation number:
// 0000000000000001-00000002.seg.
//
// A new segment either gets a preallocated file or reuses the file of a removed segment. Unwritten space therefore holds either
// zeros or old records. Each write is padded with zeros to the end of the page. A small write to a preallocated segment is
// sometimes padded further (zeroAhead). The files spare.tmp and rewrite.tmp are segments under construction, and *.used files are
// removed segments. Open deletes all three kinds of file, except reserve.used; see Full disks.
//
// All numbers are little-endian, all checksums are CRC32C, and every record starts at a multiple of 8.
//
//	segment = header block | records | footer record | trailer   (the last two when sealed)
//
// The header block has 4096 bytes and holds two copies of the header, at offsets 0 and 2048. This layout is
// the same in every format version, so that an older release can recognize a newer directory (ErrNewer).
// The columns are offset, size and meaning:
//
//	0   8  magic "WARRENLG"
//	8   4  format version, currently 1
//	12  8  segment number
//	20  8  random nonce
//	28  4  allocated bytes; the file is at least this long until it is sealed
//	32  8  number of the last replaced segment; the segment's own number if not compacted
//	40  4  generation: 0, or one more than the highest generation of the segments it replaces
//	44  4  checksum of bytes 0 to 44
//
// A record consists of a 56-byte head, the body, and zero padding to a multiple of 8. The checksum of the head has a per-segment
// seed: the checksum of the segment's number and nonce. Different seeds never give the same checksum for the same bytes. Leftovers
// from another segment, or data from a client, therefore cannot pass as a record.
//
//	0   4  checksum of bytes 4 to 56; never zero
//	4   4  size of the body
//	8   4  checksum of the body
//	12  4  synced: all bytes of this segment below this offset were synced when the record was written
//	16  1  kind
//	17  1  raft.LogType (entry)
//	18  2  zero
//	20  4  size of raft.Log.Extensions, which start the body (entry)
//	24  8  group
//	32  8  index
//	40  8  term
//	48  8  raft.Log.AppendedAt in nanoseconds since 1970; the minimum value means none
//
// The kinds of records are:
//
//	1 entry     A Raft entry. The body is its extensions, then its data.
//	2 truncate  The group's entries from index on are void (a Raft conflict).
//	3 release   Raft no longer needs the entries up to index, because a snapshot covers them.
//	            Their bodies stay readable. The Raft log continues at index + 1 or higher.
//	4 drop      All of the group's earlier records are void.
//	5 mark      Without a body, carries only its synced field. Written without a sync, at most 20 ms after the
//	            last sync. With a body, holds the block checksums of the previous record; see Partial reads.
//	6 begin     The first record of a segment. index is the number of the previous segment. term is
//	            the offset up to which that segment was synced; records beyond it do not count.
//	7 footer    The body holds the entry offsets and the directory; see below.
//	8 span      In compacted segments only. Stands for a range of the group's entries, from the index field
//	            to the term field. Entries that survived compaction follow in this segment.
//	9 ingested  A body from a snapshot payload, laid out like an entry. Raft does not see it.
//	            Inspect calls this kind "adopted".
//
// A segment is sealed in the background after the writer has moved to the next segment. Sealing writes and syncs the footer, does
// the same for the trailer, and truncates the file after the trailer.
//
// The body of the footer starts with the locations of the entries. A "run" is a sequence of consecutive entries of one group, and
// has a list of 4-byte offsets. Spans and ingested bodies use 16-byte pairs instead. A pair holds an index, an offset and their
// checksum, with the same seed as a record head. A plain offset needs no checksum, because the record at that offset identifies
// the entry.
//
// The directory follows, in unsigned varints:
//
//	number of groups
//	for each group: group, bytes of its entries, number of events
//	  for each event: kind (entry means a run), index
//	    span and ingested:      last index minus first index
//	    run, span and ingested: number of entries, offset of their offsets or pairs
//
// Events are in the order of their records, with the ingested bodies last. The trailer is:
//
//	0   8  magic "WARRENFT"
//	8   8  segment number
//	16  4  offset where the records end and the footer begins
//	20  4  offset of the directory
//	24  4  size of the directory
//	28  4  checksum of the directory
//	32  4  checksum of the segment's number and nonce
//	36  4  checksum of bytes 0 to 36
//
// # Partial reads
//
// An entry or ingested body of at least 8 KiB is followed by a mark with block checksums. The mark has the entry's group and index.
// Its term field holds the checksum of the entry's body in the low half, and the block size in the high half. A block has 1 KiB in
// an entry of up to 512 KiB, and up to 16 KiB in a larger one. The mark's body has 4 bytes per block: the checksum of the entry's
// body from its start to the end of that block. Any range of blocks can thus be verified alone (Group.OpenPayload).
//
// The checksums are optional and local to the node. Earlier releases skip them, and compaction writes new ones. If they are missing,
// corrupt or outdated by a repair, or if a block does not match, the entry is read whole. Only that read reports corruption.
//
// # Recovery
//
// Open reads the footer directory of each sealed segment, and all records of each unsealed segment. Only the last one or two
// segments are unsealed. At most one write may be unsynced. All records of that write have the same "synced" field, which is at or
// below the write's start offset. Let S be the highest "synced" value in a segment, or the end offset stored in the next segment's
// begin record.
//
//   - A bad record at or above S is the torn tail of an unacknowledged write. This holds even if valid records follow, because
//     blocks reach the disk in any order. The segment ends at the bad record, and the rest is zeroed.
//   - A bad record below S is corruption. The record's group returns ErrCorrupt until DropGroup is called. If the record's head is
//     unreadable, all groups return ErrCorrupt.
//   - A file shorter than its allocated size is also corrupt.
//
// A corrupt segment is not sealed, so every start finds the corruption again. Data above S is written again
// and synced before it is served, because it may have been only in the page cache.
//
// An unreadable page is treated differently from a bad record. A crash rarely makes a page unreadable, and the page itself may
// have held the only evidence of a sync. An unreadable page therefore counts as corruption even above S:
//
//   - If the page lies inside a record's body and the record's head is readable, only that record's group is corrupt.
//   - If a record may begin in the page, all groups are corrupt, because the record could belong to any group. There is one
//     exception: if the earlier records are followed by zeros, the page cannot hold an acknowledged record.
//
// A segment with an unreadable page is never written to again. A segment with an unreadable header is
// entirely corrupt, and only its number is known.
//
// Segment numbers start at 1 and have no gaps. A compacted segment accounts for its whole range of numbers. A gap means that a
// file is lost, and makes all groups corrupt. A group's entries and spans have no gaps either, and no span extends beyond the last
// released index. Entries in sealed segments are verified on every read. An entry is corrupt if it has a wrong checksum or lies in
// an unreadable sector.
//
// # Compaction
//
// Data becomes dead as Raft releases entries and messages are settled. The compactor goroutine computes how much of each sealed
// segment is live. It runs soon after each change, and sleeps while nothing changes. An entry is live if Raft still needs it or if
// it has live messages. If Config.Thin is set, only the live messages of a released entry count. The compactor first counts the
// live entries in a segment. If the count has dropped, it estimates the live bytes. For that estimate, it takes entry sizes from
// the footer and runs Config.Thin on a sample.
//
// To compact a mostly dead segment, the compactor copies the live data to a new file at a limited rate. Unreleased entries are
// copied unchanged. To keep the number of files low, the new file also absorbs mostly dead neighbors and small, already compacted
// neighbors. A segment is skipped while its live data is still shrinking, because there will soon be nothing to copy. Deleting a
// segment is just a compaction without live data. One file of a few hundred bytes stands in for all deleted segments.
//
// Compaction preserves the meaning of control records (truncate, release and drop). A compacted segment takes the position of its
// source segments and has the same effect on each group. It keeps the control records and spans in their original order, omitting
// only records that cancel out (mergedSteps). A truncate record costs 56 bytes and must stay, because it may void entries in an
// older segment. Likewise, a record in a later segment may void entries in the compacted segment. Replaying that record has the
// same result whether compaction copied those entries or omitted them.
//
// Drop and truncate records are removed only at the front of the log, where they have no older data to affect. Also at the front,
// a released range with no remaining entries becomes a release record. Spans keep the sequence of indexes complete, so that lost
// entries can be distinguished from compacted entries.
//
// A corrupt segment is compacted normally once the affected groups have been dropped. If the affected groups are unknown,
// compaction waits until no group has data in the segment. The segment is then compacted alone. Its replacement gets no footer, so
// that every startup still detects the loss.
//
// The new file, including the footer, is written and synced under a temporary name. The file is then renamed, and the log
// directory is synced. The old files are removed. An old file without open readers may instead be kept for a few seconds, for
// reuse as a new segment. At any moment, either all the old files exist or the new file is complete. Open ignores and removes any
// file superseded by a segment of a higher generation.
//
// Readers switch to the new file atomically. A reader that already has an old file open finishes its read there. A reader that
// finds the old file gone repeats its lookup.
//
// Once a Live has reported data as dead, it must never report that data as live. A state machine breaks this rule temporarily when
// it restarts from an older snapshot. The data may already be compacted by then, but the state machine will settle it again while
// replaying the log.
//
// # Full disks
//
// Dead segments can be deleted on a full disk, because space is preallocated for one small compacted segment, and each segment keeps room
// for control records. With Config.KeepReserve, the file reserve.used also holds one segment's worth of space. It is shrunk in steps when
// the disk has no room for one of these:
//
//   - The output of a compaction, or the footer of a segment.
//   - A snapshot (Group.ReleaseReserve), or the files that a node writes at its start (ShrinkReserve).
//   - A "reserve segment", which has an eighth of the usual size. While the disk is full, it takes only control records, the
//     replacements for truncated entries, and the entries of Group.StoreInReserve.
//
// No regular segment is created until the reserve is complete again.
//
// # Scrubbing
//
// Every read is verified. Idle data, such as a backlog, is read once a day by the scrubber, at no more than Config.ScrubBytes per
// second. A flipped bit is therefore found while the other replicas are still intact. If the corrupt data is live and the group
// can run without this replica (Config.Spare), the scrubber marks the group corrupt. In all other cases, the scrubber only logs
// the corruption.
//
// # Repair
//
// If Config.RepairRecords is set, the log marks a group corrupt only when none of these repairs applies:
//
//   - A record head with one wrong byte is corrected by using its checksum.
//   - A corrupt footer is rebuilt from the records.
//   - Any other entry that fails verification becomes a CorruptRecord. Reads of that entry fail until the caller overwrites it
//     with a copy from another replica. Other entries stay readable. Open also creates a CorruptRecord for a body with a wrong
//     checksum.
//
// The list of corrupt records is not stored, because every read verifies its record. A record that the disk refuses to read is listed
// too, but may be intact (CorruptRecord.ReadError). Before the caller gives up a record's messages, it copies the record to a file named
// <group>-<index>-<segment file>-<offset>.orphan in the log directory (CorruptRecord.SetAside). The log never reads that file.
//
// # Snapshot payloads
//
// A group's snapshot comes with a payload: the bodies of the live messages. The log "ingests" these bodies. It stores them
// alongside the Raft entries, but tracks them separately. A body lookup checks the ingested bodies first.
//
// If the group already has an entry with the same index and term, the content is the same and nothing is ingested. An existing
// entry with a different term was never committed. That entry stays visible only to Raft, until Raft truncates it. Raft may also
// store an entry later at the index of an ingested body. This must be the same entry, because a replica with the snapshot can no
// longer follow a leader without that entry. The ingested body may hold fewer messages than the entry, but it is sufficient for
// every state at or after the snapshot.
//
// # Locks
//
// Log.repairing is taken before any other lock of the log. Parts.mu is taken before cache.mu.
package log
