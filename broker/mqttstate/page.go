package mqttstate

import (
	"context"
	"time"
)

// RetainedReader reads retained messages one page at a time.
type RetainedReader interface {
	// ReadRetained returns unexpired messages in topic order. The page reflects every update that was stored, through any
	// node, before the call.
	ReadRetained(ctx context.Context, q RetainedQuery) (RetainedPage, error)
}

// RetainedQuery selects a page of retained messages.
type RetainedQuery struct {
	VHost       string
	Filter      string // a valid filter, or "" for all topics
	From        string // the page has only topics that equal From or sort after it
	MaxMessages int    // at least 1
	MaxBytes    int64  // limit on the total size of the messages; even the first message must fit
}

// RetainedPage is the result of a RetainedQuery. A page can be empty although more pages follow.
type RetainedPage struct {
	Messages []*Retained
	Next     string // the From of the next page, or "" after the last page
	// NeedBytes is set if the page is empty because its first message exceeds MaxBytes. It is the MaxBytes that the message
	// needs. The caller can therefore reserve memory before a large message is read.
	NeedBytes int64

	// Version is the number of the virtual host's latest update at the time of the read, and Newest is the highest update number among
	// Messages. The numbers increase with each update in a virtual host. Both fields are 0 if the store does not number its updates.
	Version, Newest uint64
	// Total is the number of the virtual host's messages, whatever the query. It includes expired messages that are not removed yet.
	Total uint64
}

// StateReader reads the retained messages that the meta group stores.
type StateReader struct {
	Store Store
	Now   func() time.Time
}

// ReadRetained implements RetainedReader.
func (r StateReader) ReadRetained(ctx context.Context, q RetainedQuery) (RetainedPage, error) {
	if err := r.Store.Sync(ctx); err != nil {
		return RetainedPage{}, err
	}
	var page RetainedPage
	var matches []*Retained
	r.Store.Read(func(s *State) {
		if topics := s.retained[q.VHost]; topics != nil {
			page.Total = uint64(topics.Len())
			page.Next = topics.Match(q.Filter, q.From, matchPiece, func(m *Retained) { matches = append(matches, m) })
		}
	})
	now, bytes := r.Now(), int64(0)
	for _, m := range matches {
		if m.Expired(now) {
			continue
		}
		bytes += int64(m.Size())
		if len(page.Messages) == q.MaxMessages || bytes > q.MaxBytes {
			page.Next = m.Topic
			if len(page.Messages) == 0 {
				page.NeedBytes = bytes
			}
			break
		}
		page.Messages = append(page.Messages, m)
	}
	return page, nil
}
