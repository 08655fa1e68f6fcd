package ctl

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

const (
	getStandby = "GET /api/standby"
	postChecks = `POST /api/standby/switchover {"dry_run":true}`

	unpairedJSON = `{"role":"none","state":"unpaired","serving":true}`
	copyingJSON  = `{"role":"standby","state":"copying","generation":1,"peer_name":"east","peer_urls":["https://e"],` +
		`"local_users":["a","b"]}`
	followingJSON = `{"role":"standby","state":"following","generation":1,"lag_seconds":2.5,"recovery_point":"2030-01-02T03:04:05Z"}`
	fencedJSON    = `{"role":"fenced","state":"diverged","generation":2,"diverged_at":"2030-01-02T03:04:05Z"}`
	switchingJSON = `{"role":"standby","state":"switching","generation":1}`
	promotedJSON  = `{"role":"primary","state":"diverged","serving":true,"generation":2,"recovery_point":"2030-01-02T03:04:06Z"}`
)

func TestStandbyCommands(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("hunter2\n"), 0o600))
	const put = `PUT /api/standby {"urls":["https://a","https://b"],"user":"u","password":"hunter2"`
	for _, c := range []struct {
		args, status, response string
		change                 string // the only request that changes something
		code                   int
		output                 string
	}{
		{"follow https://u:hunter2@a,https://b", unpairedJSON, copyingJSON, put + "}", 0, `standby of cluster "east"`},
		{"follow https://a,https://b --from-username u --from-password-file " + secret + " --own-url https://w --max-lag 1m --allow-plaintext",
			unpairedJSON, copyingJSON, put + `,"own_urls":["https://w"],"allow_plaintext":true,"max_lag_seconds":60}`, 0, "standby of"},
		{"follow https://u:hunter2@a,https://b --overwrite -y", fencedJSON, copyingJSON, put + `,"overwrite":true}`, 0, "standby of"},
		{"follow https://u:hunter2@a,https://b", unpairedJSON, `409 {"reason":"not empty"}`, put + "}", exitUnavailable, "not empty"},
		{"follow https://u:hunter2@a --overwrite", fencedJSON, "", "", exitUsage, "Pass --yes"},
		{"follow https://u:hunter2@a --overwrite --dry-run", fencedJSON, "", "", 0, "(role: fenced)"},
		{"follow https://u:hunter2@a --overwrite --dry-run", promotedJSON, "", "", exitUnavailable, "is the primary"},
		{"follow https://u:hunter2@a --recopy", followingJSON, "", "", exitUsage, "Pass --yes"},
		{"follow https://u:hunter2@a,https://b --recopy -y", followingJSON, followingJSON, put + `,"recopy":true}`, 0, "standby of"},
		{"standby_status", `{"role":"standby","queues_behind":[{"vhost":"/","name":"q","cause":"held"}]}`, "", "", 0, "queue 'q' in vhost '/' (held)"},
		{"follow https://u:hunter2@a,https://b", unpairedJSON, `{"checks":[{"result":"warning","text":"only 1 node"}]}`, put + "}", 0, "only 1 node"},
		{"promote", fencedJSON, "", "", exitUsage, "only if the other cluster is lost"},
		{"standby_status", fencedJSON, "", "", 0, "Lag: nothing is copied (diverged since: 2030-01-02T03:04:05.000Z)"},
		{"standby_status", `{"role":"primary","serving":true,"publishers_blocked":true}`, "", "", 0, "publishers are blocked"},
		{"follow https://u:hunter2@a --if-unpaired", promotedJSON, "", "", 0, "Nothing was changed"},
		{"follow https://u:hunter2@a --dry-run", unpairedJSON, "", "", 0, "would send PUT"},
		{"follow https://u:hunter2@a --max-lag=-1s", unpairedJSON, "", "", exitUsage, "negative"},
		{"follow https://u:hunter2@a,https://v@b", unpairedJSON, "", "", exitUsage, "different users"},
		{"follow u:hunter2@a", unpairedJSON, "", "", exitUsage, "management address"},
		{"follow https://u:1/hunter2@a", unpairedJSON, "", "", exitUsage, "management address"},
		{"follow https://u@a", unpairedJSON, "", "", exitUsage, "--from-password-file"},

		{"switchover -t 90", followingJSON, promotedJSON, `POST /api/standby/switchover {"timeout_seconds":90}`, 0, "is the primary"},
		{"switchover", followingJSON, followingJSON, `POST /api/standby/switchover {"timeout_seconds":60}`, exitUnavailable, "role standby"},
		{"switchover --dry-run", promotedJSON, "", "", exitUnavailable, "not a standby"},
		{"switchover --abort", switchingJSON, followingJSON, "DELETE /api/standby/switchover {}", 0, "remains the standby"},
		{"switchover --abort", switchingJSON, promotedJSON, "DELETE /api/standby/switchover {}", exitUnavailable, "not aborted"},

		{"promote", followingJSON, "", "", exitUsage, "03:04:05.000Z (lag: 2.5s)"},
		{"promote --force", copyingJSON, "", "", exitUnavailable, "no recovery point"},
		{"promote --force", promotedJSON, "", "", exitUnavailable, "role primary"},
		{"promote --force", followingJSON, promotedJSON, `POST /api/standby/promote {"force":true}`, 0, "used: 2030-01-02T03:04:06.000Z"},
		{"promote --force -q", followingJSON, `409 {"reason":"no"}`, `POST /api/standby/promote {"force":true}`, exitUnavailable, "03:04:05"},

		{"promote --force --allow-incomplete", copyingJSON, promotedJSON, `POST /api/standby/promote {"force":true,"allow_incomplete":true}`, 0, "is the primary"},
		{"promote --force --allow-incomplete", followingJSON, promotedJSON, `POST /api/standby/promote {"force":true}`, 0, "is the primary"},

		{"suspend_max_lag", "", promotedJSON, "PUT /api/standby/max-lag/suspension {}", 0, "is suspended"},
		{"resume_max_lag", "", `{"publishers_blocked":true}`, "DELETE /api/standby/max-lag/suspension {}", 0, "publishers are blocked"},
		{"standby_status", `{"role":"primary","max_lag_seconds":5,"max_lag_suspended":true}`, "", "", 0, "Maximum lag: 5s (suspended)"},

		{"forget_standby", promotedJSON, "", "", exitUsage, "Pass --yes"},
		{"forget_standby -y", promotedJSON, unpairedJSON, "DELETE /api/standby {}", 0, "Forgot cluster"},

		{"standby_status", `404 {"reason":"Not Found"}`, "", "", exitUnavailable, "Upgrade it"},
		{"standby_status", followingJSON, "", "", 0, "Lag: 2.5s\nRecovery point: 2030-01-02T03:04:05.000Z\nBytes left: unknown\n"},
		{"standby_status", copyingJSON, "", "", 0, "Lag: unknown\nRecovery point: none until"},
		{"standby_status", copyingJSON, "", "", 0, "Local users: a, b\n"},
		{"standby_status --formatter json", copyingJSON, "", "", 0, `"lag_seconds":null`},
		{"standby_status --formatter csv", copyingJSON, "", "", 0, "unknown"},
	} {
		f := &fake{answers: map[string]string{getStandby: c.status}}
		if words := strings.Fields(c.change); len(words) > 0 {
			f.answers[words[0]+" "+words[1]] = c.response
		}
		r := run(t, f.serve(t), strings.Fields(c.args)...)
		changes := strings.Join(slices.DeleteFunc(f.asked, func(line string) bool { return strings.HasPrefix(line, "GET ") || line == postChecks }), "\n")
		if r.code != c.code || changes != c.change || !strings.Contains(r.err+r.out, c.output) || strings.Contains(r.err+r.out, "hunter2") {
			t.Errorf("%s: %+v after %q, want code %d and %q after %q", c.args, r, changes, c.code, c.output, c.change)
		}
	}
}

func TestSwitchoverReportsTheOutcomeOfARequestThatBreaksOff(t *testing.T) {
	for after, want := range map[string]result{
		promotedJSON:  {out: "is the primary, and accepts clients"},
		switchingJSON: {code: exitUnavailable, err: "A switchover is in progress"},
		followingJSON: {code: exitUnavailable, err: "has the role standby"},
		"":            {code: exitUnavailable, err: "The outcome is unknown"},
	} {
		var posted atomic.Bool
		r := run(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			status := followingJSON
			if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "dry_run") {
				_, _ = io.WriteString(w, status)
				return
			}
			if posted.Load() {
				status = after
			}
			if r.Method == http.MethodPost || status == "" {
				posted.Store(true)
				panic(http.ErrAbortHandler)
			}
			_, _ = io.WriteString(w, status)
		})), "switchover")
		if r.code != want.code || !strings.Contains(r.out, want.out) || !strings.Contains(r.err, want.err) {
			t.Errorf("%s: %+v, want %+v", after, r, want)
		}
	}
}

func TestStandbyStatusPrintsThePeersTextsAsText(t *testing.T) {
	const text = `"a\u001b[2J\nRole: primary\u009b"`
	f := &fake{answers: map[string]string{
		getStandby: `{"role":"standby","state":"lagging","peer_name":` + text + `,"last_error":` + text + `,"local_users":[` + text + `]}`,
	}}
	dir := f.serve(t)
	for _, args := range [][]string{{"standby_status"}, {"standby_status", "--formatter", "csv"}, {"standby_status", "--formatter", "json"}} {
		if r := run(t, dir, args...); r.code != 0 || strings.ContainsAny(r.out, "\x1b\u009b") || strings.Contains(r.out, "\nRole: primary") ||
			strings.Count(r.out, "[2J") != 3 {
			t.Errorf("%s: %+v", args, r)
		}
	}
}

func TestSwitchoverShowsItsChecks(t *testing.T) {
	const (
		post    = "POST /api/standby/switchover"
		warning = `{"role":"primary","serving":true,"checks":[{"subject":"health","result":"ok","text":"fine"},` +
			`{"subject":"messages","result":"warning","text":"deletes thumbnails"}]}`
		failed  = `{"role":"primary","serving":true,"checks":[{"subject":"health","result":"failed","text":"disk alarm"}]}`
		oldNode = `400 {"error":"bad_request","reason":"unknown field"}`
	)
	for _, c := range []struct {
		args, response, change string
		code                   int
		once                   string
	}{
		{"--dry-run", warning, "", 0, "health (ok): fine\n * messages (warning): deletes thumbnails"},
		{"--dry-run", failed, "", exitUnavailable, "health (failed): disk alarm"},
		{"--dry-run --force", failed, "", 0, "health (failed): disk alarm"},
		{"--dry-run", oldNode, "", 0, "logins (unknown)"},
		{"--dry-run", `409 {"reason":"not a standby"}`, "", exitUnavailable, "not a standby"},
		{"", warning, `{"timeout_seconds":60}`, 0, "Warning: deletes thumbnails"},
		{"--force", failed, `{"timeout_seconds":60,"force":true}`, 0, "Warning: disk alarm"},
	} {
		f := &fake{answers: map[string]string{getStandby: followingJSON, post: c.response}}
		r := run(t, f.serve(t), strings.Fields("switchover "+c.args)...)
		want := []string{postChecks}
		if c.change != "" {
			want = append(want, post+" "+c.change)
		}
		posts := slices.DeleteFunc(f.asked, func(line string) bool { return strings.HasPrefix(line, "GET ") })
		if r.code != c.code || strings.Count(r.err+r.out, c.once) != 1 || !slices.Equal(posts, want) {
			t.Errorf("%s: %+v after %q, want code %d and %q after %q", c.args, r, posts, c.code, c.once, want)
		}
	}
}
