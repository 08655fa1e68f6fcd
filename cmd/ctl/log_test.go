package ctl

import (
	"io"
	"net/http"
	"testing"
)

func TestOnlyNewEventsAreShownAndOnlyOnce(t *testing.T) {
	const (
		old     = `{"at":1,"who":"a","from":"f","what":"vhost.created","details":{"vhost":"old"},"node":"n1"}`
		user    = `{"at":2,"who":"a","from":"f","what":"user.created","details":{"user":"u"},"node":"n1"}`
		deleted = `{"at":3,"who":"b","from":"g","what":"vhost.deleted","details":{"vhost":"v","event":"x"},"node":"n2"}`
		several = `{"at":4,"who":"c","from":"h","what":"vhost.created","details":{},"changes":[{"vhost":"x"},{"vhost":"y"}],"node":"n1"}`
	)
	looks := 0
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := `{"name":"n1"}`
		if r.URL.Path != "/self" {
			answer = "[" + old + "]"
			if looks++; looks > 1 {
				answer = "[" + several + "," + deleted + "," + user + "," + old + "]"
			}
		}
		_, _ = io.WriteString(w, answer)
	}))
	r := run(t, dir, "-q", "consume_event_stream", "--duration", "2", "--pattern", "^vhost")
	const want = `{"event":"vhost.deleted","from":"g","node":"n2","timestamp_in_ms":3,"user_who_performed_action":"b","vhost":"v"}` + "\n" +
		`{"event":"vhost.created","from":"h","node":"n1","timestamp_in_ms":4,"user_who_performed_action":"c","vhost":"x"}` + "\n" +
		`{"event":"vhost.created","from":"h","node":"n1","timestamp_in_ms":4,"user_who_performed_action":"c","vhost":"y"}` + "\n"
	if r.code != 0 || r.out != want {
		t.Errorf("%d %s%s\nwant %s", r.code, r.out, r.err, want)
	}
}
