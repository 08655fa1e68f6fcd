package group

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/health"
)

// shortLossWait is the LossWait of the groups that archived and archivedAt start.
const shortLossWait = 20 * time.Second

func contentOf(t *testing.T, p *process, id streamfile.ID) []byte {
	t.Helper()
	content, err := p.w.disks[p.id].fs.Peek(fileName(id))
	must(t, err)
	return content
}

// putFile writes a file durably, as an operator would.
func putFile(t *testing.T, p *process, name string, content []byte) {
	t.Helper()
	disk := p.w.disks[p.id].fs
	f, err := disk.Create(name)
	must(t, err)
	must(t, errors.Join(f.WriteV([][]byte{content}, 0), f.Sync(), f.Close(), disk.SyncDir("streams")))
}

func removeFile(t *testing.T, p *process, id streamfile.ID) {
	t.Helper()
	disk := p.w.disks[p.id].fs
	if err := disk.Remove(fileName(id)); !errors.Is(err, fs.ErrNotExist) {
		must(t, errors.Join(err, disk.SyncDir("streams")))
	}
}

func setAside(t *testing.T, p *process) []string {
	t.Helper()
	names, err := p.w.disks[p.id].fs.ReadDir("streams")
	must(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".orphan") })
}

// giveUp runs the operator's command through a node.
func giveUp(t *testing.T, through *process) (files []health.UnavailableFile) {
	t.Helper()
	await(t, "the operator's command", time.Minute, func() bool {
		var err error
		files, err = through.host.GiveUpMessages(t.Context(), theGroup, theQueue, true)
		return err == nil
	})
	return files
}

func expectLedger(t *testing.T, p *process, corrupt, byOperator uint64) {
	t.Helper()
	var l queue.Ledger
	p.group.Locked(func(s *queue.State) { l = s.Queue(theQueue).Ledger() })
	if !l.Balanced() || l.Count(queue.DiscardedCorrupt) != corrupt || l.Count(queue.DiscardedByOperator) != byOperator {
		t.Errorf("the ledger of %s is %+v, want %d corrupt messages and %d removed by an operator", p.id, l, corrupt, byOperator)
	}
}

func expectUnavailable(t *testing.T, l *process, id streamfile.ID, condition, offsets string, timesOut bool) {
	t.Helper()
	list, nowhere := l.group.UnavailableFiles()
	if len(list) != 1 || nowhere != 1 {
		t.Fatalf("the unavailable files are %+v, of which %d are nowhere", list, nowhere)
	}
	f := list[0]
	if f.Stream != "s" || "streams/"+f.File != fileName(id) || f.Condition != condition ||
		f.OffsetsText() != offsets || (f.GiveUpAt != 0) != timesOut {
		t.Errorf("got %+v, want %s at the offsets %s; timing out: %t", f, condition, offsets, timesOut)
	}
}

func TestAbsentFilesWaitForTheOperatorAndCanReturn(t *testing.T) {
	for _, nodes := range [][]string{three[:1], three} {
		bubble(t, func(t *testing.T) {
			_, ps, l := archivedAt(t, level.Fifth, 0, 2, nodes...)
			id := fileOf(l, 0)
			content := contentOf(t, l, id)
			for _, p := range ps {
				removeFile(t, p, id)
			}
			notice(t, l, id)
			time.Sleep(3 * shortLossWait)
			expectUnavailable(t, l, id, health.FileAbsent, "0-15", false)
			if _, err := replayStream(l.group, 1); !errors.Is(err, ErrCannotServe) {
				t.Errorf("a read of the absent file returned %v", err)
			}
			other := slices.Concat(without(ps, l), ps)[0]
			if files, err := other.host.GiveUpMessages(t.Context(), theGroup, theQueue, false); err != nil || len(files) != 1 {
				t.Errorf("the listing has %v, %v", files, err)
			}
			expectLedger(t, l, 0, 0)
			if files := giveUp(t, other); len(files) != 1 || files[0].Messages != messagesPerFile {
				t.Errorf("gave up %+v", files)
			}
			expectLedger(t, l, 0, messagesPerFile)

			putFile(t, other, fileName(id), content[:len(content)/2]) // a slow copy
			time.Sleep(10 * time.Second)
			putFile(t, other, fileName(id), content)
			awaitFiles(t, 2, ps...)
			expectMessages(t, ps, 2*messagesPerFile)
			expectLedger(t, l, 0, 0)
		})
	}
}

func TestCorruptMessagesAreGivenUpAfterTheWaitAndCanReturn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, ps, l := archivedAt(t, level.Fifth, 0, 1, three...)
		id := fileOf(l, 0)
		content := contentOf(t, l, id)
		for _, p := range ps {
			flipBit(t, p, id, inMessage(4))
		}
		notice(t, l, id)
		time.Sleep(shortLossWait / 2)
		expectUnavailable(t, l, id, health.FileCorrupt, "4", true)
		if list, err := replayStream(l.group, 1); len(list) != 4 || !errors.Is(err, ErrCannotServe) {
			t.Errorf("a reader got %d messages and %v, want it to wait after 4", len(list), err)
		}
		time.Sleep(2 * time.Minute)
		expectMessages(t, ps, messagesPerFile, 5)
		expectLedger(t, l, 1, 0)
		for _, p := range ps {
			if got, u := setAside(t, p), p.host.SegmentUsage(); len(got) != 1 || u.SetAside != 1 || u.SetAsideBytes != id.Size {
				t.Errorf("%s has set aside %v, and reports %+v", p.id, got, u)
			}
		}

		p := without(ps, l)[0]
		content[inMessage(9)] ^= 1 // this copy and the one that is set aside add up to the file
		putFile(t, p, fileName(id), content)
		awaitFiles(t, 1, ps...)
		expectMessages(t, ps, messagesPerFile)
		expectLedger(t, l, 0, 0)
		time.Sleep(time.Minute)
		for _, p := range ps {
			if u := p.host.SegmentUsage(); u.SetAside != 0 || u.SetAsideBytes != 0 || u.Files != 1 || len(setAside(t, p)) > 0 {
				t.Errorf("after the file has returned, %s has set aside %v, and reports %+v", p.id, setAside(t, p), u)
			}
		}
	})
}

func TestAnUnreadableFileNeverTimesOut(t *testing.T) {
	for name, spoil := range map[string]func(*process, streamfile.ID){
		// The sector has the start of the fifth message. The rest of a body is zeros, which a salvage could guess.
		"EIO":    func(p *process, id streamfile.ID) { must(t, p.w.disks[p.id].fs.Spoil(fileName(id), 4*64<<10+200)) },
		"EACCES": func(p *process, _ streamfile.ID) { p.w.disks[p.id].fs.FailOpens(syscall.EACCES) },
	} {
		bubble(t, func(t *testing.T) {
			w, ps, p := archivedAt(t, level.Fifth, 0, 1, "a@1")
			id := fileOf(p, 0)
			content := contentOf(t, p, id)
			spoil(p, id)
			notice(t, p, id)
			time.Sleep(3 * shortLossWait)
			expectUnavailable(t, p, id, health.FileUnreadable, map[string]string{"EIO": "4", "EACCES": "0-15"}[name], false)
			w.disks[p.id].fs.FailOpens(nil)
			putFile(t, p, fileName(id), content)
			awaitFiles(t, 1, p)
			expectMessages(t, ps, messagesPerFile)
			time.Sleep(time.Minute)
			if names, err := w.disks[p.id].fs.ReadDir("streams"); err != nil || len(names) != 1 {
				t.Errorf("the salvage has left files behind: %v, %v", names, err)
			}
		})
	}
}

// Level 4 cannot return messages, so only an operator gives them up, and their file is kept if it comes back.
func TestBelowLevel5NothingTimesOutAndAReturnedFileIsKept(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, _, p := archived(t, 0, 2, "a@1")
		var logged warnings
		p.stop()
		w.logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
		p = w.start(p.id, p.id)
		ps := []*process{p}
		awaitLeading(t, ps)
		id := fileOf(p, 0)
		content := contentOf(t, p, id)
		flipBit(t, p, id, inMessage(0))
		notice(t, p, id)
		time.Sleep(3 * shortLossWait)
		expectUnavailable(t, p, id, health.FileCorrupt, "0", false)
		giveUp(t, p)
		time.Sleep(time.Minute)
		putFile(t, p, fileName(id), content)
		time.Sleep(time.Minute)
		expectMessages(t, ps, 2*messagesPerFile, 1)
		kept, err := p.w.disks[p.id].fs.Peek("streams/" + id.String() + ".2.orphan")
		if err != nil || !bytes.Equal(kept, content) || len(setAside(t, p)) != 2 {
			t.Errorf("the node has set aside %v: %v", setAside(t, p), err)
		}
		if n := logged.count("restore the stream from a backup"); n != 1 {
			t.Errorf("the log tells the operator %d times what to do, want once", n)
		}
	})
}

// warnings collects log lines.
type warnings struct {
	mu   sync.Mutex
	text []byte
}

func (w *warnings) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	return len(p), nil
}

func (w *warnings) count(phrase string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Count(w.text, []byte(phrase))
}

func TestFilesOfAnotherStateAreSetAside(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, p := archivedAt(t, level.Fifth, 0, 1, "a@1")
		id := fileOf(p, 0)
		content := contentOf(t, p, id)
		p.stop()
		w := newWorld(t)
		w.repairs = true
		p = w.start("a@1", "a@1")
		putFile(t, p, fileName(id), content)
		putFile(t, p, fileName(id)+".tmp", content) // of a program that copies files
		p.stop()
		p = w.start("a@1", "a@1")
		time.Sleep(time.Minute)
		names, err := w.disks[p.id].fs.ReadDir("streams")
		if want := []string{id.String() + ".orphan", id.String() + ".stream.tmp"}; err != nil || !slices.Equal(names, want) {
			t.Errorf("the node has %v, want %v", names, want)
		}
		must(t, w.disks[p.id].fs.Remove("streams/"+id.String()+".orphan"))
		time.Sleep(time.Minute)
		if u := p.host.SegmentUsage(); u.SetAside != 0 || u.SetAsideBytes != 0 {
			t.Errorf("after the operator's cleanup, the usage is %+v", u)
		}
	})
}

// The other replicas have yet to notice that their copies of the first file are corrupt.
func TestARemovedReplicaServesTheLastIntactCopyBeforeItDeletesIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archivedAt(t, level.Fifth, 0, 2, three...)
		leaving := without(ps, l)[0]
		rest, id := without(ps, leaving), fileOf(l, 0)
		for _, p := range rest {
			flipBit(t, p, id, inMessage(4))
		}
		reconcile(t, ps, rest[0].id, rest[1].id)
		must(t, leaving.host.Discard(theGroup))
		await(t, "the release of the files", time.Minute, func() bool { return !leaving.host.HoldsSegmentFiles() })
		if names, err := w.disks[leaving.id].fs.ReadDir("streams"); err != nil || len(names) > 0 {
			t.Errorf("the removed replica still has %v: %v", names, err)
		}
		leaving.stop() // as remove_node does
		awaitFiles(t, 2, rest...)
		expectMessages(t, rest, 2*messagesPerFile)
		expectLedger(t, l, 0, 0)
	})
}

func TestThePartsOfASegmentCountAtMostItsBytes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, p := archivedAt(t, level.Fifth, 0, 1, "a@1")
		p.group.Locked(func(s *queue.State) {
			whole := s.Segments()[0]
			keep := []queue.Segment{{First: 1, Last: 2, Bytes: whole.Bytes}, {First: 4, Last: 9, Bytes: 3 * whole.Bytes}}
			report := streamarchive.DescribeLoss(s, []queue.GiveUpSegment{{Queue: theQueue, Number: whole.Number, Keep: keep}})
			if got := report.Commands[0].(queue.GiveUpSegment).Keep; got[0].Bytes != whole.Bytes/4 || got[1].Bytes != 3*whole.Bytes/4 {
				t.Errorf("a segment of %d bytes has the parts %+v", whole.Bytes, got)
			}
		})
	})
}

func TestARemovedReplicaKeepsAFileAvailableForReplicasThatLackIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archivedAt(t, level.Fifth, 0, 1, three...)
		leaving := without(ps, l)[0]
		rest, id := without(ps, leaving), fileOf(l, 0)
		reconcile(t, ps, rest[0].id, rest[1].id)
		holder := without(rest, l)[0]
		holder.stop()
		removeFile(t, l, id)
		must(t, leaving.host.Discard(theGroup))
		time.Sleep(shortLossWait / 2)
		if got := setAside(t, leaving); len(got) > 0 {
			t.Errorf("while a replica is down, the removed replica has set aside %v", got)
		}
		w.start(holder.id)
		await(t, "the deletion of the file", 2*time.Minute, func() bool { return !leaving.host.archives.HasFiles(theGroup) })
		if got := setAside(t, leaving); len(got) > 0 {
			t.Errorf("the removed replica has set aside %v", got)
		}
	})
}
