package ctl

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestOnlyNewEventsAreShownAndOnlyOnce(t *testing.T) {
	const (
		old     = `{"at":1,"who":"a","from":"f","what":"vhost.created","details":{"vhost":"old"},"node":"n1"}`
		user    = `{"at":2,"who":"a","from":"f","what":"user.created","details":{"user":"u"},"node":"n1"}`
		deleted = `{"at":3,"who":"b","from":"g","what":"vhost.deleted","details":{"vhost":"v","event":"x"},"node":"n2"}`
		several = `{"at":4,"who":"c","from":"h","what":"vhost.created","details":{},"changes":[{"vhost":"x"},{"vhost":"y"}],"node":"n1"}`
	)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var polls atomic.Int32
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := `{"name":"n1"}`
		if r.URL.Path != "/self" {
			answer = "[" + old + "]"
			n := polls.Add(1)
			if n == 4 { // the command has received the new entries twice
				interrupt()
			}
			if n > 1 {
				answer = "[" + several + "," + deleted + "," + user + "," + old + "]"
			}
		}
		_, _ = io.WriteString(w, answer)
	}))
	var out, errs strings.Builder
	tool := Tool{Program: "warrenctl", Out: &out, Err: &errs}
	code := tool.Run(ctx, []string{"--data", dir, "-q", "consume_event_stream", "--duration", "3600", "--pattern", "^vhost"})
	const want = `{"event":"vhost.deleted","from":"g","node":"n2","timestamp_in_ms":3,"user_who_performed_action":"b","vhost":"v"}` + "\n" +
		`{"event":"vhost.created","from":"h","node":"n1","timestamp_in_ms":4,"user_who_performed_action":"c","vhost":"x"}` + "\n" +
		`{"event":"vhost.created","from":"h","node":"n1","timestamp_in_ms":4,"user_who_performed_action":"c","vhost":"y"}` + "\n"
	if code != exitInterrupted || out.String() != want {
		t.Errorf("%d %s%s\nwant %s", code, &out, &errs, want)
	}
	if r := run(t, dir, "-q", "consume_event_stream", "--duration", "1"); r.code != 0 || r.out != "" {
		t.Errorf("without new entries: %+v", r)
	}
}
