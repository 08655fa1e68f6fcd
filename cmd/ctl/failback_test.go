package ctl

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

func TestFailbackPreviewsBeforeItChangesAnything(t *testing.T) {
	const (
		post    = "POST /api/standby/failback"
		plain   = `{"status":{"role":"fenced"},"queues":1,"messages":3,"differences":["user \"eve\" exists only on the new primary"]}`
		evicts  = `{"status":{"role":"fenced"},"losses":["prices would drop"]}`
		whole   = `{"status":{"role":"fenced"},"whole_queues":true}`
		already = `{"status":{"role":"standby"}}`
	)
	for _, c := range []struct {
		args, response, change string
		code                   int
		once                   string
	}{
		{"--dry-run", plain, "", 0, "Would bring 3 message(s) in 1 queue(s)"},
		{"--dry-run", strings.Replace(plain, `"messages":3`, `"messages":3,"already_brought":2`, 1), "", 0, "the remaining 1 of 3 message(s)"},
		{"", plain, `{}`, 0, `user "eve" exists only on the new primary`},
		{"--dry-run", evicts, "", exitUnavailable, "prices would drop"},
		{"--yes", evicts, "", exitUnavailable, "--accept-loss"},
		{"--accept-loss", evicts, `{"accept_loss":true}`, 0, "Warning: prices would drop"},
		{"--dry-run", whole, "", exitUnavailable, "--accept-duplicates"},
		{"--yes --accept-loss", whole, "", exitUnavailable, "--accept-duplicates"},
		{"--accept-duplicates", whole, `{"accept_duplicates":true}`, 0, "Warning: the new primary cannot tell"},
		{"", already, "", 0, "already the standby"},
		{"", `404 {"reason":"Not Found"}`, "", exitUnavailable, "backup --unreplicated"},
	} {
		f := &fake{answers: map[string]string{post: c.response}}
		r := run(t, f.serve(t), strings.Fields("failback "+c.args)...)
		want := []string{post + ` {"dry_run":true}`}
		if c.change != "" {
			want = append(want, post+" "+c.change)
		}
		posts := slices.DeleteFunc(f.asked, func(line string) bool { return strings.HasPrefix(line, "GET ") })
		if r.code != c.code || strings.Count(r.err+r.out, c.once) != 1 || !slices.Equal(posts, want) {
			t.Errorf("%s: %+v after %q, want code %d and %q after %q", c.args, r, posts, c.code, c.once, want)
		}
	}
}

func TestOptionsThatRelease040DoesNotNeedAreLeftOut(t *testing.T) {
	node := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch text := string(body) + r.URL.RawQuery; {
		case strings.Contains(text, "force"), strings.Contains(text, "dry_run"), strings.Contains(text, "allow_incomplete"):
			http.Error(w, `{"reason":"unknown field"}`, http.StatusBadRequest)
		case r.URL.Path == "/api/warren/backup":
			http.Error(w, `{"reason":"got `+text+`."}`, http.StatusServiceUnavailable)
		case r.Method == http.MethodPost:
			_, _ = io.WriteString(w, promotedJSON)
		default:
			_, _ = io.WriteString(w, followingJSON)
		}
	}))
	if r := run(t, node, "switchover", "--force"); r.code != 0 {
		t.Errorf("switchover: %+v", r)
	}
	if r := run(t, node, "backup", "-", "--allow-incomplete", "--vhost", "v"); !strings.Contains(r.err, "got vhost=v.") {
		t.Errorf("backup: %+v", r)
	}
}

func TestSwitchoverCanBeInterruptedAfterItsChecksHaveOutlastedTheTimeout(t *testing.T) {
	untimed, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	timed, expire := context.WithCancel(untimed)
	defer expire()
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, followingJSON)
			return
		case strings.Contains(string(body), "dry_run"):
			expire()
		default:
			interrupt()
		}
		<-r.Context().Done()
	}))
	c := (&Tool{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}).newCall(expiring{untimed, timed}, switchoverCommand(), nil)
	c.untimed, c.node.Client = untimed, control.NewClient(dir)
	if err := switchover(c, false, true); err == nil || !strings.Contains(err.Error(), "was interrupted") {
		t.Errorf("got %v", err)
	}
}

func TestForgettingAFormerStandbyNeverEndsTheCurrentPair(t *testing.T) {
	for status, want := range map[string]string{`{"role":"primary"}`: "", `{"role":"primary","former_standby_promoted":true}`: "former=true;"} {
		deletions := make(chan string, 2)
		node := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				deletions <- r.URL.RawQuery + ";"
			}
			_, _ = io.WriteString(w, status)
		}))
		r := run(t, node, "forget_standby", "--former")
		deletions <- ""
		if got := <-deletions; r.code != 0 || got != want {
			t.Errorf("%s: %+v after the deletion %q", status, r, got)
		}
	}
}
