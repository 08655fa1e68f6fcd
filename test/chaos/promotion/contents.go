package promotion

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/warrenmq/warren/broker/backup"
)

// duplicateHeader marks a possible duplicate that cannot have the redelivered flag.
const duplicateHeader = "x-possible-duplicate"

// Contents lists the messages of each queue, in the order of a backup.
type Contents map[string][]Stored

// Stored is a message in a queue.
type Stored struct {
	ID       string // the body, without its padding
	Bytes    int    // of the body
	Queued   bool   // it is neither scheduled nor a pending dead letter
	Marked   bool   // it has duplicateHeader
	Returned uint32 // how often it was requeued
	Due      int64  // for a scheduled message, in Unix milliseconds
}

// Contents takes a backup through a node, and returns the queues of one virtual host. The query is empty or starts with a question mark.
func (s *Site) Contents(ctx context.Context, node int, vhost, query string) (Contents, error) {
	status, file, err := s.Call(ctx, node, http.MethodGet, "/api/warren/backup"+query, nil)
	if err != nil || status != http.StatusOK {
		return nil, fmt.Errorf("back up %s: status %d, error %v: %.300q", s.Name, status, err, file)
	}
	contents, err := ReadContents(file, vhost)
	if err != nil {
		return nil, fmt.Errorf("back up %s: %w", s.Name, err)
	}
	return contents, nil
}

// ReadContents returns the queues of one virtual host in a backup.
func ReadContents(file []byte, vhost string) (Contents, error) {
	contents, section := Contents{}, &backup.Queue{}
	r, err := backup.NewReader(bytes.NewReader(file))
	for err == nil {
		var record backup.Record
		record, err = r.Next()
		switch v := record.(type) {
		case *backup.Queue:
			if section = new(*v); v.VHost == vhost {
				contents[v.Name] = nil
			}
		case *backup.Message:
			if section.VHost == vhost {
				m := Stored{ID: idOf(v.Body), Bytes: len(v.Body), Queued: v.State == backup.Queued, Returned: v.Returned, Due: v.Due}
				m.Marked = bytes.Contains(v.Properties, []byte(duplicateHeader))
				contents[section.Name] = append(contents[section.Name], m)
			}
		}
	}
	if err != io.EOF {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	return contents, nil
}

// paddingMark separates a large message's ID from the random bytes that follow.
const paddingMark = " padding:"

func idOf(body []byte) string {
	id, _, _ := bytes.Cut(body, []byte(paddingMark))
	return string(id)
}

// places returns the queues that hold each message.
func (c Contents) places() map[string][]string {
	places := map[string][]string{}
	for queue, messages := range c {
		for _, m := range messages {
			places[m.ID] = append(places[m.ID], queue)
		}
	}
	return places
}
