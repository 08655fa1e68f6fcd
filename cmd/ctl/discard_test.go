package ctl

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/backup"
)

const discardedQueues = `[
	{"vhost":"/","name":"local","node":"n1","messages":2},
	{"vhost":"/","name":"remote","node":"n2","messages":3},
	{"vhost":"v","name":"solo","group":1,"members":["n1"],"online":["n1"],"messages":4,"messages_scheduled":1,"messages_dlx":2},
	{"vhost":"/","name":"shared","group":2,"members":["n1","n2","n3"],"online":["n1","n2"]},
	{"vhost":"/","name":"elsewhere","group":3,"members":["n2"],"online":["n2"],"messages":0}]`

func TestCommandsThatDiscardListTheQueuesAndTheirOtherCopies(t *testing.T) {
	const (
		local     = "'local' in vhost '/' (messages: 2)"
		solo      = "'solo' in vhost 'v' (messages: 7)"
		shared    = "'shared' in vhost '/' (messages: unknown)"
		all       = local + ", 'remote' in vhost '/' (messages: 3), " + solo + ", " + shared + ", 'elsewhere' in vhost '/' (messages: 0)"
		onPrimary = ". Other copies: none verified; the primary may lack any of these messages."
	)
	for _, c := range []struct {
		args, status string
		want         []string
	}{
		{"reset", "", []string{local + ". Other copies: none running."}},
		{"force_reset", "", []string{shared + ". Other copies: n2 running.", local + ", " + solo + ". Other copies: none running."}},
		{"follow https://u:p@a --overwrite -y", fencedJSON, []string{all + onPrimary}},
		{"promote --force", followingJSON, []string{all + ". Other copies: none verified; failback can bring those that the other cluster has."}},
	} {
		for _, mode := range []string{"", " --dry-run"} {
			answers := map[string]string{
				getStandby: c.status, "GET /api/queues": discardedQueues, "POST /api/standby/promote": promotedJSON,
				"GET /status": "{}", "POST /reset": `"Nothing to do"`,
			}
			r := run(t, (&fake{answers: answers}).serve(t), strings.Fields(c.args+mode)...)
			var got []string
			for line := range strings.Lines(r.err) {
				if _, list, found := strings.Cut(line, ". Queues: "); found {
					got = append(got, strings.TrimSpace(list))
				}
			}
			if r.code != 0 || !slices.Equal(got, c.want) {
				t.Errorf("%s%s: %+v, want %q", c.args, mode, r, c.want)
			}
			answers["GET /api/queues"] = `500 {"reason":"broken"}`
			r = run(t, (&fake{answers: answers}).serve(t), strings.Fields(c.args+mode)...)
			if r.code != 0 || !strings.Contains(r.err, "Cannot list the queues") {
				t.Errorf("%s%s without the list: %+v", c.args, mode, r)
			}
		}
	}
}

func TestAListingThatHangsLeavesTimeForTheCommand(t *testing.T) {
	f := &fake{answers: map[string]string{getStandby: followingJSON, "POST /api/standby/promote": promotedJSON}}
	r := run(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/queues" {
			<-r.Context().Done()
			return
		}
		f.ServeHTTP(w, r)
	})), "promote", "--force", "--timeout", "4")
	if r.code != 0 || !strings.Contains(r.err, "Cannot list the queues") {
		t.Errorf("%+v", r)
	}
}

func TestRecoverQueuesNamesEveryQueueAndSendsItsSource(t *testing.T) {
	queues := []string{`{"vhost":"/","name":"healthy","group":8}`}
	for i := range 150 {
		queues = append(queues, fmt.Sprintf(`{"vhost":"v","name":"q%d","group":7}`, i))
	}
	for _, source := range []string{"n1", ""} {
		for _, args := range []string{"", "--force", "--force --dry-run", "--formatter json"} {
			f := &fake{answers: map[string]string{
				"GET /api/warren/recovery": `[{"group":7,"queues":150,"missing":["n2"],"heir":"` + source + `"}]`,
				"GET /api/queues":          "[" + strings.Join(queues, ",") + "]",
			}}
			r := run(t, f.serve(t), strings.Fields("recover_queues "+args)...)
			if r.code != 0 || strings.Count(r.err, "' in vhost 'v' (messages: unknown)") != 150 || strings.Contains(r.err, "healthy") {
				t.Errorf("%q from %q: %+v", args, source, r)
			}
			if args == "--formatter json" && !strings.Contains(r.out, `{"name":"q149","vhost":"v"}]`) {
				t.Errorf("JSON from %q: %s", source, r.out)
			}
			if args == "--force" && !slices.Contains(f.asked, `POST /api/warren/recovery/7 {"recovery_source":"`+source+`"}`) {
				t.Errorf("requests for a recovery from %q: %q", source, f.asked)
			}
		}
	}
	for list, want := range map[string]string{`500 {}`: "Cannot list the queues"} {
		f := &fake{answers: map[string]string{"GET /api/warren/recovery": `[{"group":7,"queues":2}]`, "GET /api/queues": list}}
		if r := run(t, f.serve(t), "recover_queues", "--force"); r.code != 0 || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v, want %q", list, r, want)
		}
	}
}

func TestGivingUpMessagesNamesTheQueueAndTheNodesThatMayHaveThem(t *testing.T) {
	const path = "/api/warren/streams/%2F/s/unavailable"
	for files, want := range map[string]string{
		`[{"messages":3},{"messages":4}]`:                                                "(messages: 7). Other copies: none readable; nodes that did not respond: none.",
		`[{"messages":3,"waiting_for":["n3"]},{"messages":1,"waiting_for":["n2","n3"]}]`: "(messages: 4). Other copies: none readable; nodes that did not respond: n2, n3.",
	} {
		for _, args := range []string{"", "--force", "--force --dry-run"} {
			f := &fake{answers: map[string]string{
				"GET " + path: files, "POST " + path + "/give-up": files, "POST /api/warren/dry-run" + path[len("/api"):] + "/give-up": files,
			}}
			r := run(t, f.serve(t), strings.Fields("give_up_messages s "+args)...)
			if r.code != 0 || !strings.Contains(r.err, "Queues: 's' in vhost '/' "+want) {
				t.Errorf("%q: %+v, want %q", args, r, want)
			}
		}
	}
}

func TestABackupOfUnreplicatedMessagesWarnsOfTheLossesOfAFailback(t *testing.T) {
	var file strings.Builder
	if w, err := backup.NewWriter(&file, backup.Header{Definitions: []byte("{}")}); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	for preview, want := range map[string]string{
		`{"losses":["the new primary cannot read q"]}`: "the new primary cannot read q",
		`{"warnings":["t may have been cleared"]}`:     "t may have been cleared",
		`503 {"reason":"down"}`:                        "cannot check whether the new primary has unreadable messages",
	} {
		f := &fake{answers: map[string]string{"POST /api/warren/dry-run/standby/failback": preview, "GET /api/warren/backup": file.String()}}
		for _, mode := range []string{"--dry-run", "--force"} {
			if r := run(t, f.serve(t), "backup", t.TempDir()+"/file", "--unreplicated", mode); r.code != 0 || !strings.Contains(r.err, want) {
				t.Errorf("%s %s: %+v, want %q", preview, mode, r, want)
			}
		}
	}
}
