package dlx

import (
	"container/heap"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// partBytes is the approximate fixed memory overhead of a part.
const partBytes = 256

// backlog is an ordered set of dead letters that also records which targets already have each one. Dead letters are grouped into parts by
// those targets, so only a number is stored per message.
//
// A number takes between one bit and a few bytes, so maxRetryQueueBytes allows more than ten million messages, or a few million with
// thousands of targets. A new leader rebuilds the backlogs by reading and routing each pending message once.
type backlog struct {
	parts parts
	by    map[string]*part // by part.key
	bytes int              // total memory use
}

// part holds the messages of a backlog that have reached the same set of targets.
type part struct {
	safe    []queue.ID // sorted, immutable list of the targets that already have the messages
	key     string     // part.safe, encoded as a map key
	numbers seqs.Set
	first   uint64
	index   int // the position in the heap
}

func (l *backlog) empty() bool { return len(l.parts) == 0 }

// first returns the lowest message number. The backlog must not be empty.
func (l *backlog) first() uint64 { return l.parts[0].first }

// add inserts a message in number order.
func (l *backlog) add(number uint64, safe []queue.ID) { l.addRange(number, number, safe) }

func (l *backlog) addRange(number, last uint64, safe []queue.ID) {
	safe = slices.Clone(safe)
	slices.Sort(safe)
	key := make([]byte, 0, 64)
	for _, id := range safe {
		key = binary.BigEndian.AppendUint64(key, uint64(id))
	}
	p := l.by[string(key)]
	if p == nil {
		p = &part{safe: safe, key: string(key), first: number}
		xmaps.Put(&l.by, p.key, p)
		l.bytes += p.bytes()
		heap.Push(&l.parts, p)
	}
	l.bytes -= p.numbers.Bytes()
	for n := number; n <= last; n++ {
		p.numbers.Add(n)
	}
	l.bytes += p.numbers.Bytes()
	if number < p.first {
		p.first = number
		heap.Fix(&l.parts, p.index)
	}
}

// take removes the first message and returns it with the targets that already have it.
func (l *backlog) take() (number uint64, safe []queue.ID) {
	p := l.parts[0]
	number = p.first
	l.bytes -= p.numbers.Bytes()
	p.numbers.Take()
	l.bytes += p.numbers.Bytes()
	if p.numbers.Empty() {
		heap.Pop(&l.parts)
		delete(l.by, p.key)
		l.bytes -= p.bytes()
	} else {
		p.first = p.numbers.First()
		heap.Fix(&l.parts, 0)
	}
	return number, p.safe
}

// bytes returns the memory use of a part, excluding its set of message numbers.
func (p *part) bytes() int { return partBytes + 2*len(p.key) }

// parts is a heap ordered by each part's first message.
type parts []*part

func (h parts) Len() int           { return len(h) }
func (h parts) Less(i, j int) bool { return h[i].first < h[j].first }
func (h parts) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *parts) Push(x any) {
	p := x.(*part)
	p.index = len(*h)
	*h = append(*h, p)
}

func (h *parts) Pop() any {
	old := *h
	p := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return p
}
