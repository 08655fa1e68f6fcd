// Package log is the single write path to a node's disk: a segmented log that all Raft groups on the node
// share. One writer goroutine batches the appends of all groups into one write and one sync. StoreLogs
// returns after that sync.
//
// The log knows groups and indexes, but nothing about queues. It asks a Live which released entries are
// still needed, and which of their messages. It guarantees that:
//
//   - Acknowledged data that is still needed survives a crash.
//   - Data that was voided or compacted does not come back.
//   - Corrupt data is reported and never served.
//
// Run returns an error when a write or a sync fails or exceeds the stall timeout. Nothing is retried, and
// the process must stop. Running out of file descriptors is the one exception, because it is not a disk
// failure: the log waits for a descriptor, and a read fails.
//
// Some exported names use older terms. Adopt ingests a snapshot payload, Reclaim and Rewritten refer to
// compaction, Thin compacts a batch, and Damage means corruption.
//
// # Files
//
// The directory holds a lock file and the segments. A segment is named by a consecutive hexadecimal number:
// 0000000000000001.seg. A compacted segment replaces a range of segments. It is named by the first number
// in that range and its generation: 0000000000000001-00000002.seg.
//
// A new segment is preallocated or reuses the file of a removed segment, so unwritten space reads as zeros
// or as records of the removed segment. Each write is padded with zeros to the end of its page, and a small
// write to a preallocated segment sometimes further (zeroAhead). spare.tmp and rewrite.tmp are segments under
// construction, and *.used files belong to removed segments. Open deletes all of these.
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
//	32  8  last segment number that it replaces; its own number unless it is compacted
//	40  4  generation: 0, or one more than the highest generation of the segments it replaces
//	44  4  checksum of bytes 0 to 44
//
// A record is a 56-byte head, the body, and zero padding to a multiple of 8. The checksum of the head is
// seeded with the checksum of the segment's number and nonce. Two different seeds never give the same
// checksum for the same bytes, so neither bytes of another segment nor bytes from a client look like a record.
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
//	4 drop      Everything of the group before this record is void.
//	5 mark      Carries only its synced field. Written without a sync, at most 20 ms after the last sync.
//	6 begin     The first record of a segment. index is the number of the previous segment. term is
//	            the offset up to which that segment was synced; records beyond it do not count.
//	7 footer    The body holds the entry offsets and the directory; see below.
//	8 span      In compacted segments only. The group's entries in the range from the index field to
//	            the term field were here. Only those that follow in this segment remain.
//	9 ingested  A body from a snapshot payload, laid out like an entry. Raft does not see it.
//	            Inspect calls this kind "adopted".
//
// A segment is sealed in the background after the writer has moved on. The footer is written and synced,
// then the trailer after it, and then the file is truncated to its end.
//
// The body of the footer starts with the locations of the entries. Each run of consecutive entries of a group
// has a list of offsets, 4 bytes each. Spans and ingested bodies have 16-byte pairs instead: the index, the
// offset, and a checksum of both, seeded like that of a head. A plain offset needs no checksum, because the
// record that it points to identifies its entry.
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
// # Recovery
//
// Open reads the directories of the sealed segments, and the records of the unsealed ones, which are the last
// one or two. At most one write is not known to be synced. Its records all have the same synced field, which
// is at or below the offset where the write begins. Let S be the highest synced value in a segment, or the
// end that the next segment's begin record gives.
//
//   - A bad record at or above S is the torn tail of a write that was never acknowledged. This holds even if
//     valid records follow it, because blocks reach the disk in any order. The segment ends there, and the
//     rest is zeroed.
//   - A bad record below S is corruption. Its group returns ErrCorrupt until DropGroup. If the record's head
//     is unreadable, every group does.
//   - A file that is shorter than its allocated size is also corruption.
//
// A corrupt segment is not sealed, so every start finds the corruption again. Data above S is written again
// and synced before it is served, because it may have been only in the page cache.
//
// A page that the disk cannot read is treated differently from a bad record. A crash rarely causes one, and
// the page may have held the evidence that it was synced. It therefore counts as corruption above S too:
//
//   - If the page lies in the body of a record whose head is readable, only that record's group is corrupt.
//   - If records may have begun in the page, they could belong to any group, so all groups are corrupt. The
//     exception is a page that comes after records that end in zeros: no acknowledged record can follow those.
//
// A segment with an unreadable page is never written to again. A segment with an unreadable header is
// entirely corrupt, and only its number is known.
//
// The segment numbers, including the ranges that compacted segments replace, start at 1 and have no gaps. A
// gap means that a file is lost, and all groups are corrupt. A group's entries and spans have no gaps either,
// and no span extends beyond what Raft has released. Entries in sealed segments are verified on every read. An
// entry in an unreadable sector is corrupt, like one with a wrong checksum.
//
// # Compaction
//
// Data becomes dead as Raft releases entries and messages are settled. The compactor is a goroutine that
// computes how much of each sealed segment is live. It runs soon after each change, and not at all while
// nothing changes. Live data is the entries that Raft needs and the released entries with live messages. If
// Config.Thin is set, only the live messages of a released entry count. The compactor counts entries first.
// Where the count has dropped, it measures bytes, with sizes from the footer and Config.Thin on a sample.
//
// A mostly dead segment is compacted: its live data is copied to a new file, at a limited rate. Entries that
// Raft needs are copied unchanged. To keep the number of files low, the same file also takes in neighbors that
// are mostly dead, or small and already compacted. A segment whose live data is still shrinking is left alone,
// because there will soon be nothing to copy. Deleting a segment is a compaction with no live data: one file of
// a few hundred bytes replaces all segments that were ever deleted.
//
// Control records keep their meaning, because a compacted segment takes the position of its sources and has
// the same effect on each group. It holds the same truncates, releases and drops, in the same order among the
// same spans, except for those that cancel out (mergedSteps). A truncate therefore stays, at a cost of 56
// bytes, because the entries that it voids may be in an older segment that remains. Likewise, a later record
// that voids entries of this segment does so on every replay, whether those entries were copied or were left
// out as already void.
//
// Drops and truncates are removed only at the front of the log, where no older data is left for them to affect.
// There, a released range with no remaining entries becomes a release record. Spans keep the sequence of
// indexes complete, so that lost entries can still be distinguished from compacted ones.
//
// A corrupt segment is compacted like any other once the affected groups have been dropped. If the affected
// groups are unknown, it is compacted when no group has data in it any more, and without its neighbors. The new
// segment then has no footer, so that every start still detects the loss.
//
// The new file is written with its footer and synced under a temporary name. It is then renamed, and the
// directory is synced. The old files are removed, or kept for a few seconds for reuse as new segments if no
// reader has them open. At any moment, either all the old files exist or the new one is complete. Open ignores
// and removes the files that a segment of a higher generation replaces.
//
// Readers switch to the new file at one instant. A reader that has an old file open finishes its read there, and
// a reader that comes too late repeats its lookup. A full disk can still be emptied, because space is reserved
// for one small compacted segment, and entries leave room for control records in each segment.
//
// A Live must never report data as live after it has reported it as dead. A state machine that restarts from an
// older snapshot does so temporarily. That data may already be compacted, and entries that the state machine has
// yet to apply will settle it.
//
// # Scrubbing
//
// Every read is verified. Data that is not being read, such as a backlog, is read once a day by the scrubber, at
// no more than Config.ScrubBytes per second. A flipped bit is therefore found while the other replicas are still
// intact. Corruption in live data marks its group corrupt, as any other read would, provided that the group can
// do without this replica (Config.Spare). Otherwise, and for dead data, the corruption is only logged.
//
// # Repair
//
// With Config.RepairRecords, the rules above mark a group corrupt only if none of these applies:
//
//   - A head with one wrong byte is corrected from its checksum.
//   - A footer is computed again from the records.
//   - Any other entry that fails verification becomes a CorruptRecord. Only reads of that entry fail, until the
//     caller overwrites it with a copy from another replica. Open does this for bodies with a wrong checksum.
//
// The list of corrupt records is not stored, because every read verifies its record.
//
// # Snapshot payloads
//
// A group's snapshot comes with a payload: the bodies of its live messages. The log ingests them, which means
// that it stores them alongside the Raft entries and independently of them. A body is looked up among the
// ingested ones first.
//
// If the group already has an entry with the same index and term, the content is the same and nothing is
// ingested. An entry with a different term was never committed. Only Raft may see it, until Raft truncates it.
// An entry that is stored later with the index of an ingested body is the same entry again, because a replica
// that received the snapshot can no longer follow a leader that lacks the entry. The ingested body may hold
// fewer messages than that entry, but it is valid for every state that has reached the snapshot.
package log
