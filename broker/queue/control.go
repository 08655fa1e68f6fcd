package queue

import (
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// A control batch consists of version, kind = 2, count u32, and count commands. Commands start with fixed-width fields,
// so that a decoded command takes at most 4 times its encoded size in memory (20 times for configure):
//
//	settle    1, queue u64, kind u8, bytes u64, ranges
//	requeue   2, queue u64, flags u32 (1: failed), ranges
//	configure 3, queue u64, settings
//	seal      4, queue u64, flags u32 (1: if empty), ranges
//	forget    5, queue u64
//	purge     6, queue u64, through u64, ranges
//	mark      7, queue u64, seq u64, term u64
//	unseal    8, queue u64
//	dead-lettered 9, queue u64, ranges
//	held      10, queue u64, messages u64, bytes u64
//	level     11, level u64
//	renew     12, queue u64, life u64
//	schedule  13, queue u64, see scheduleCommand
//	trim windows 14, queue u64, exchange u64
//	tx        15, see tx_encoding.go
//	restore   16, queue u64, see restore.go
//	modify    17, queue u64, see modify.go
//	revise    18, queue u64, revision u64, settings
//	drop dead letters 19, queue u64, counter u8, ranges
//	interrupt 20, queue u64, ranges
//	restore deduplication 21, queue u64, see restore_steps.go
//	presettle 22, queue u64, first u64, last u64, term u64, bytes u64
//	change flows 24, see flows.go
//	change retained 30 and lose retained 31, see retained.go
//	start jobs 92, queue u64, ranges
//	mirror claims 90, see mirror_claims.go
//	stream commands from 40, queue u64, see stream_state.go
//	freeze    80, epoch u64, frozen u8, forced epoch u64, copy epoch u64
//	mirroring 81, epoch u64
//	mirror    82, queue u64, see mirror.go
//	relocate  84, queue u64, number u64, step u8, see Relocate.append
//
// Ranges are a count u32, then gap u16 and extent u16 for each range. The gap is First minus the previous Last, and the
// extent is Last minus First. A range that does not fit is written as a gap of 0xffff, First u64, Last u64.
const (
	tagSettle = iota + 1
	tagRequeue
	tagConfigure
	tagSeal
	tagForget
	tagPurge
	tagMark
	tagUnseal
	tagDeadLettered
	tagHeld
	tagLevel
	tagRenew
	tagSchedule
	tagTrimWindows
	tagTx
	tagRestore
	tagModify
	tagRevise
	tagDropDeadLetters
	tagInterrupt
	tagRestoreDeduplication
	tagPresettle

	tagChangeFlows = 24

	tagChangeRetained = 30
	tagLoseRetained   = 31

	tagCloseSegment    = 40
	tagCommitSegment   = 41
	tagLoseSegment     = 42
	tagStoreOffsets    = 43
	tagDeleteOffset    = 44
	tagRestoreTracking = 45

	tagDeclarePublisher = 47

	tagGiveUpSegment = 60
	tagReturnSegment = 61

	tagOffloadSegment = 62
	tagRecallSegment  = 63

	tagMarkCopy = 70

	tagFreeze    = 80
	tagMirroring = 81

	tagMirror   = 82
	tagMarkLost = 83
	tagRelocate = 84

	tagMirroringHistory = 89

	tagMirrorClaims = 90
	tagLimitWindows = 91
	tagStartJobs    = 92

	commandBytes = 1 + 8 // minimum encoded size
	rangeBytes   = 4
	farGap       = 0xffff

	ifEmpty  = 1 // flag of Seal
	asFailed = 1 // flag of Requeue
)

// EncodeCommands encodes the commands as a control batch. Publish commands are not allowed. Use a Builder to encode them.
func EncodeCommands(cs ...Command) []byte {
	dst := make([]byte, 0, 6+48*len(cs))
	dst = append(dst, batchVersion, kindControl)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(cs)))
	for _, c := range cs {
		dst = appendCommand(dst, c)
	}
	return dst
}

func appendCommand(dst []byte, c Command) []byte {
	switch c := c.(type) {
	case Settle:
		dst = append(appendTag(dst, tagSettle, c.Queue), byte(c.Kind))
		dst = binary.LittleEndian.AppendUint64(dst, c.Bytes)
		return appendRanges(dst, c.Ranges)
	case Requeue:
		dst = appendFlags(appendTag(dst, tagRequeue, c.Queue), c.Failed, asFailed)
		return appendRanges(dst, c.Ranges)
	case DeadLettered:
		return appendRanges(appendTag(dst, tagDeadLettered, c.Queue), c.Ranges)
	case Held:
		return appendU64s(appendTag(dst, tagHeld, c.Queue), c.Messages, c.Bytes)
	case Configure:
		return c.Settings.append(appendTag(dst, tagConfigure, c.Queue))
	case Interrupt:
		return appendRanges(appendTag(dst, tagInterrupt, c.Queue), c.Ranges)
	case Revise:
		return c.Settings.append(binary.LittleEndian.AppendUint64(appendTag(dst, tagRevise, c.Queue), c.Revision))
	case DropDeadLetters:
		return appendRanges(append(appendTag(dst, tagDropDeadLetters, c.Queue), byte(c.As)), c.Ranges)
	case Seal:
		dst = appendFlags(appendTag(dst, tagSeal, c.Queue), c.IfEmpty, ifEmpty)
		return appendRanges(dst, c.Held)
	case Forget:
		return appendTag(dst, tagForget, c.Queue)
	case Purge:
		dst = binary.LittleEndian.AppendUint64(appendTag(dst, tagPurge, c.Queue), c.Through)
		return appendRanges(dst, c.Keep)
	case Mark:
		return appendU64s(appendTag(dst, tagMark, c.Queue), c.Seq, c.Term)
	case Presettle:
		return c.append(dst)
	case Unseal:
		return appendTag(dst, tagUnseal, c.Queue)
	case Level:
		return appendTag(dst, tagLevel, ID(c.Level))
	case scheduleCommand:
		return c.appendKind(appendTag(dst, tagSchedule, c.queue()))
	case TrimWindows:
		return binary.LittleEndian.AppendUint64(appendTag(dst, tagTrimWindows, c.Queue), c.Exchange)
	case LimitWindows:
		return appendTag(dst, tagLimitWindows, ID(c.IDs))
	case StartJobs:
		return appendRanges(appendTag(dst, tagStartJobs, c.Queue), c.Ranges)
	case MirrorClaims:
		return c.append(dst)
	case ChangeFlows:
		return c.append(dst)
	case ChangeRetained:
		return c.append(dst)
	case LoseRetained:
		return c.append(dst)
	case streamCommand:
		return c.appendTo(dst)
	case Tx:
		return c.append(dst)
	case Restore:
		return c.append(appendTag(dst, tagRestore, c.Queue))
	case RestoreDeduplication:
		return c.append(appendTag(dst, tagRestoreDeduplication, c.Queue))
	case mirror:
		return c.append(dst)
	case Modify:
		return c.append(appendTag(dst, tagModify, c.Queue))
	case Freeze:
		return c.append(dst)
	case Mirroring:
		return c.append(dst)
	case Relocate:
		return c.append(dst)
	case MarkLost:
		return appendTag(dst, tagMarkLost, c.Queue)
	case Renew:
		return binary.LittleEndian.AppendUint64(appendTag(dst, tagRenew, c.Queue), c.Life)
	default:
		panic(fmt.Sprintf("queue: %T in a control batch", c))
	}
}

func appendTag(dst []byte, tag byte, q ID) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, tag), uint64(q))
}

// appendFlags appends a flags field. No command has more than one flag.
func appendFlags(dst []byte, set bool, flag uint32) []byte {
	if !set {
		flag = 0
	}
	return binary.LittleEndian.AppendUint32(dst, flag)
}

func (r *reader) flag(flag uint32) bool {
	flags := r.Uint32()
	if flags&^flag != 0 {
		r.Fail()
	}
	return flags == flag
}

func appendRanges(dst []byte, rs []Range) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(rs)))
	last := uint64(0)
	for _, r := range rs {
		gap, extent := r.First-last, r.Last-r.First // if ranges are out of order, gap underflows and the long form is used
		if gap < farGap && extent <= 0xffff {
			dst = binary.LittleEndian.AppendUint16(dst, uint16(gap))
			dst = binary.LittleEndian.AppendUint16(dst, uint16(extent))
		} else {
			dst = binary.LittleEndian.AppendUint16(dst, farGap)
			dst = binary.LittleEndian.AppendUint64(dst, r.First)
			dst = binary.LittleEndian.AppendUint64(dst, r.Last)
		}
		last = r.Last
	}
	return dst
}

func (r *reader) ranges() []Range {
	n := r.Count32(rangeBytes)
	if n == 0 {
		return nil
	}
	rs := make([]Range, n)
	last := uint64(0)
	for i := range rs {
		if gap := r.Uint16(); gap < farGap {
			first := last + uint64(gap)
			rs[i] = Range{First: first, Last: first + uint64(r.Uint16())}
		} else {
			rs[i] = Range{First: r.Uint64(), Last: r.Uint64()}
			if rs[i].First-last < farGap && rs[i].Last-rs[i].First <= 0xffff {
				r.Fail() // not the minimal encoding
			}
		}
		last = rs[i].Last
	}
	return rs
}

// Decode decodes a batch into commands. A publish batch yields one Publish, which retains the input and reads it during Apply. In a mixed
// batch, commands that refer to messages also retain the input. Other commands do not. Decode returns level.ErrUnknown if the batch enables
// an unsupported level.
func Decode(batch []byte) ([]Command, error) {
	kind, err := kindOf(batch)
	switch {
	case err != nil:
		return nil, err
	case kind == kindPublish:
		p, err := openPublish(batch)
		if err != nil {
			return nil, err
		}
		c, err := p.command()
		if err != nil {
			return nil, err
		}
		return []Command{c}, nil
	case kind == kindControl:
		return decodeControl(newReader(batch[2:]))
	case kind == kindMixed:
		return decodeMixed(batch)
	default:
		return nil, fmt.Errorf("%w: batch kind %d", ErrMalformed, kind)
	}
}

func decodeControl(r reader) ([]Command, error) {
	n := r.Count32(commandBytes)
	if r.Failed() {
		return nil, malformed("count of commands")
	}
	cs := make([]Command, n)
	for i := range cs {
		c, err := r.command()
		if err != nil {
			return nil, err
		}
		cs[i] = c
	}
	if r.Len() != 0 {
		return nil, malformed("bytes behind the last command")
	}
	return cs, nil
}

func (r *reader) command() (Command, error) {
	var c Command
	tag, q := r.Byte(), ID(r.Uint64())
	switch tag {
	case tagSettle:
		c = Settle{Queue: q, Kind: SettleKind(r.Byte()), Bytes: r.Uint64(), Ranges: r.ranges()}
	case tagRequeue:
		c = Requeue{Queue: q, Failed: r.flag(asFailed), Ranges: r.ranges()}
	case tagConfigure:
		c = Configure{Queue: q, Settings: r.settings()}
	case tagInterrupt:
		c = Interrupt{Queue: q, Ranges: r.ranges()}
	case tagRevise:
		c = Revise{Queue: q, Revision: r.Uint64(), Settings: r.settings()}
	case tagDropDeadLetters:
		c = DropDeadLetters{Queue: q, As: r.counter(ClassDeadLetterOutcome), Ranges: r.ranges()}
	case tagSeal:
		c = Seal{Queue: q, IfEmpty: r.flag(ifEmpty), Held: r.ranges()}
	case tagForget:
		c = Forget{Queue: q}
	case tagPurge:
		c = Purge{Queue: q, Through: r.Uint64(), Keep: r.ranges()}
	case tagMark:
		c = Mark{Queue: q, Seq: r.Uint64(), Term: r.Uint64()}
	case tagPresettle:
		c = Presettle{Queue: q, Within: Range{First: r.Uint64(), Last: r.Uint64()}, Term: r.Uint64(), Bytes: r.Uint64()}
	case tagUnseal:
		c = Unseal{Queue: q}
	case tagDeadLettered:
		c = DeadLettered{Queue: q, Ranges: r.ranges()}
	case tagHeld:
		c = Held{Queue: q, Messages: r.Uint64(), Bytes: r.Uint64()}
	case tagLevel:
		c = Level{Level: uint64(q)}
		if err := level.Check("a log entry", uint64(q), level.Known); err != nil {
			return nil, err // stop here, because the commands that follow may need the unsupported level
		}
	case tagSchedule:
		c = r.scheduleCommand(q)
	case tagTrimWindows:
		c = TrimWindows{Queue: q, Exchange: r.Uint64()}
	case tagLimitWindows:
		c = LimitWindows{IDs: uint64(q)}
	case tagStartJobs:
		c = StartJobs{Queue: q, Ranges: r.ranges()}
	case tagMirrorClaims:
		c = r.mirrorClaims(q)
	case tagChangeFlows:
		c = r.changeFlows(uint64(q))
	case tagChangeRetained:
		c = r.changeRetained(q)
	case tagLoseRetained:
		c = r.loseRetained(q)
	case tagTx:
		c = r.tx(uint64(q))
	case tagRestore:
		c = r.restoreCommand(q)
	case tagRestoreDeduplication:
		c = r.restoreDeduplication(q)
	case tagMirror:
		c = r.mirror(q)
	case tagModify:
		c = r.modify(q)
	case tagFreeze:
		c = Freeze{Epoch: uint64(q), Frozen: r.Bool(), ForcedEpoch: r.Uint64(), CopyEpoch: r.Uint64()}
	case tagMirroring:
		c = Mirroring{Epoch: uint64(q)}
	case tagMirroringHistory:
		c = r.mirroringHistory(uint64(q))
	case tagRelocate:
		c = r.relocate(q)
	case tagMarkLost:
		c = MarkLost{Queue: q}
	case tagRenew:
		c = Renew{Queue: q, Life: r.Uint64()}
		if c.(Renew).Life > maxEpoch {
			r.Fail()
		}
	default:
		if c = r.streamCommand(tag, q); c == nil {
			return nil, fmt.Errorf("%w: command %d", ErrMalformed, tag)
		}
	}
	s, isSettle := c.(Settle)
	badKind := isSettle && (s.Kind < Ack || s.Kind > lostInRecovery)
	if r.Failed() || (q == 0 && tag != tagLimitWindows) || badKind {
		return nil, fmt.Errorf("%w: %T", ErrMalformed, c)
	}
	return c, nil
}

// streamCommand returns nil if the tag is not that of a stream's command.
func (r *reader) streamCommand(tag byte, q ID) Command {
	switch tag {
	case tagCloseSegment:
		return CloseSegment{Queue: q, Last: r.Uint64()}
	case tagCommitSegment:
		return CommitSegment{Queue: q, Number: r.Uint64(), Size: r.Uint64(), Checksum: r.Uint64()}
	case tagLoseSegment:
		return LoseSegment{Queue: q, Number: r.Uint64(), InRecovery: r.Bool(), Keep: r.keptSegments(q)}
	case tagGiveUpSegment:
		return GiveUpSegment{Queue: q, Number: r.Uint64(), ByOperator: r.Bool(), Keep: r.keptSegments(q), LastChunks: r.u64s()}
	case tagReturnSegment:
		return ReturnSegment{Queue: q, Number: r.Uint64()}
	case tagOffloadSegment:
		return r.offloadSegment(q)
	case tagRecallSegment:
		return RecallSegment{Queue: q, Number: r.Uint64()}
	case tagStoreOffsets:
		return StoreOffsets{Queue: q, Offsets: tracking.ReadValues(&r.Reader)}
	case tagDeleteOffset:
		return DeleteOffset{Queue: q, Name: tracking.ReadName(&r.Reader)}
	case tagDeclarePublisher:
		return r.declarePublisher(q)
	case tagRestoreTracking:
		return r.restoreTracking(q)
	case tagMarkCopy:
		return MarkCopy{Queue: q, Copy: r.Uint64()}
	}
	return nil
}
