package migrate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/control"
)

func TestACopyIsFinishedOnlyWhenNothingIsLeft(t *testing.T) {
	requests := make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- path.Base(r.URL.Path)
		fmt.Fprint(w, `{"queues":[{}]}`)
	}))
	defer server.Close()
	api, err := control.NewRemote(strings.Replace(server.URL, "//", "//u:p@", 1), nil)
	check(t, err)
	for name, c := range map[string]struct {
		level  uint64
		change func(*job)
		want   string
	}{
		"a first run":             {level.Fifth, func(*job) {}, "[begin-copy finish-copy]"},
		"a later run":             {level.Fifth, func(j *job) { j.CopiedLength = new(int64) }, "[finish-copy]"},
		"messages still arrive":   {level.Fifth, func(j *job) { j.source.messages = 1 }, "[begin-copy]"},
		"the source is not known": {level.Fifth, func(j *job) { j.counted = false }, "[begin-copy]"},
		"over AMQP":               {level.Fifth, func(j *job) { j.overStreamProtocol = false }, "[]"},
		"during an upgrade":       {level.Fourth, func(*job) {}, "[]"},
	} {
		j, q := &job{overStreamProtocol: true, counted: true}, QueueResult{Status: Incomplete}
		c.change(j)
		m := &Migration{target: &broker{Endpoint: Endpoint{API: api}, level: c.level}, jobs: []*job{j}}
		check(t, m.beginFirstCopies(t.Context()))
		m.finishCopy(t.Context(), j, &q)
		var got []string
		for len(requests) > 0 {
			got = append(got, <-requests)
		}
		if fmt.Sprint(got) != c.want || strings.Contains(q.Note, "finish_stream_copy") != (c.want == "[begin-copy]") {
			t.Errorf("%s: requests %v and note %q, want %s", name, got, q.Note, c.want)
		}
	}
}
