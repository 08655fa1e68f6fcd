package ctl

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
)

// refusing starts a node that refuses every request, and returns its data directory.
func refusing(t *testing.T, status int, code errcode.Code, reason string) string {
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(errcode.Header, string(code))
		http.Error(w, fmt.Sprintf(`{"error":"e","reason":%q}`, reason), status)
	}))
}

func TestMissingObjectsAreNamed(t *testing.T) {
	const queue, exchange = "Queue 'a/b' does not exist in vhost 'v%'", "Exchange 'a/b' does not exist in vhost 'v%'"
	noObject := refusing(t, http.StatusNotFound, errcode.ObjectNotFound, "Not Found")
	noVHost := refusing(t, http.StatusNotFound, errcode.VHostNotFound, "Not Found")
	for _, c := range []struct {
		command string
		code    int
		want    string
	}{
		{"purge_queue a/b", exitData, queue},
		{"purge_queue a/b --dry-run", exitData, queue},
		{"pause_queue a/b", exitData, queue},
		{"resume_queue a/b", exitData, queue},
		{"delete_queue a/b", exitUsage, queue},
		{"list_messages a/b", exitData, queue},
		{"delete_messages a/b --numbers 1 --yes", exitData, queue},
		{"delete_exchange a/b", exitData, exchange},
		{"delete_binding x a/b", exitData, "Exchange 'x' or the destination 'a/b' does not exist in vhost 'v%'"},
		{"list_stream_tracking a/b", exitUnavailable, "Stream 'a/b' does not exist in vhost 'v%'"},
	} {
		args := strings.Fields(c.command + " -p v%")
		expectExit(t, run(t, noObject, args...), c.code, c.want)
		expectExit(t, run(t, noVHost, args...), c.code, "Virtual host 'v%' does not exist")
	}
	expectExit(t, run(t, noObject, "restart_shovel", "s"), exitUnavailable, "Shovel 's' does not exist in vhost '/'")
}

func TestDeclareBindingNamesTheMissingEnd(t *testing.T) {
	const missing = `404 {"reason":"Not Found"}`
	dir := (&fake{answers: map[string]string{
		"GET /api/exchanges/%2F/x": "{}", "POST /api/bindings/%2F/e/x/q/q": missing, "POST /api/bindings/%2F/e/y/q/q": missing,
	}}).serve(t)
	expectExit(t, run(t, dir, "declare_binding", "x", "q"), exitData, "Queue 'q' does not exist in vhost '/'")
	expectExit(t, run(t, dir, "declare_binding", "y", "q"), exitData, "Exchange 'y' does not exist in vhost '/'")
}

func TestOtherRefusalsNameWhatIsMissing(t *testing.T) {
	got := run(t, refusing(t, http.StatusBadRequest, errcode.VHostNotFound, "vhost_not_found"), "export_definitions", "-", "--only-vhost", "v")
	expectExit(t, got, exitUnavailable, "Virtual host 'v' does not exist")
	got = run(t, refusing(t, http.StatusNotFound, errcode.NotFound, "The group does not exist"), "activate_stream_consumer", "--stream", "s", "--reference", "r")
	expectExit(t, got, exitUnavailable, "Stream 's' in vhost '/' has no consumer group 'r'")
	dir := (&fake{answers: map[string]string{"PUT /api/feature-flags/f/enable": `400 {"reason":"unsupported"}`}}).serve(t)
	expectExit(t, run(t, dir, "enable_feature_flag", "f"), exitUsage, "Feature flag 'f' is not supported by node n1")
}

func TestDescribeMissingParameters(t *testing.T) {
	for path, want := range map[string]string{
		"/api/policies/%2F/p":          "Policy 'p' does not exist in vhost '/'",
		"/api/operator-policies/v/p":   "Operator policy 'p' does not exist in vhost 'v'",
		"/api/parameters/shovel/%2F/s": "The shovel parameter 's' does not exist in vhost '/'",
		"/api/global-parameters/g":     "Global parameter 'g' does not exist",
		"/api/other":                   "Not Found: /api/other",
	} {
		err := errcode.ObjectNotFound.Wrap(&control.Refusal{Code: http.StatusNotFound, Reason: "Not Found", Path: path})
		if got := describeMissing(err); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestMissingDestinationIsNotBlamedOnTheQueueInThePath(t *testing.T) {
	const reason = "no queue 'target' in vhost '/'"
	got := run(t, refusing(t, http.StatusNotFound, errcode.NotFound, reason), "purge_queue", "source")
	if got.err != reason+"\n" {
		t.Errorf("got %q", got.err)
	}
}

func TestRabbitMQToolsKeepTheirTextAndAddTheName(t *testing.T) {
	dir := new(fake).serve(t)
	for program, want := range map[string]string{
		"warrenctl":   "Error:\nQueue 'q' does not exist in vhost '/'\n",
		"rabbitmqctl": "Error:\nNo such queue was found\nHint: Queue 'q' does not exist in vhost '/'\n",
	} {
		if got := runAs(t, program, "--data", dir, "delete_queue", "q"); got.err != want || got.code != exitUsage {
			t.Errorf("%s: got %+v, want %q", program, got, want)
		}
	}
}

func TestErrorsAboutStreamsDoNotRepeatQueue(t *testing.T) {
	dir := refusing(t, http.StatusBadRequest, errcode.BadRequest, "NOT_IMPLEMENTED - queue.purge not supported by stream queues queue 's' in vhost '/'")
	expectExit(t, run(t, dir, "purge_queue", "s"), exitUnavailable, "not supported by stream 's' in vhost '/'")
}

func TestWrongColumnListsTheValidOnes(t *testing.T) {
	dir := new(fake).serve(t)
	for _, c := range (&Tool{}).commands() {
		if !c.selectsColumns() {
			continue
		}
		got := run(t, dir, append([]string{c.name()}, strings.Fields(strings.Repeat("q ", c.minArgs)+"nonsense")...)...)
		_, listed, _ := strings.Cut(got.err, "\nColumns\n")
		if got.code != exitUsage || strings.Join(strings.Fields(listed), " ") != strings.Join(c.columns, ", ") {
			t.Errorf("%s: %+v", c.name(), got)
		}
	}
}

func TestAdviceFitsTheConnectionThatFailed(t *testing.T) {
	plain, secure := httptest.NewServer(http.NotFoundHandler()), httptest.NewUnstartedServer(http.NotFoundHandler())
	defer plain.Close()
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // the handshake is meant to fail
	secure.StartTLS()
	defer secure.Close()
	hangsUp := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer hangsUp.Close()
	for url, want := range map[string]string{
		hangsUp.URL: "the address of its HTTP API",
		secure.URL:  "--cacert",
		strings.Replace(plain.URL, "http:", "https:", 1): "does not use TLS",
	} {
		got := runAs(t, "warrenctl", "--url", url, "list_users")
		expectExit(t, got, exitUnavailable, want)
		if strings.Contains(got.err, "--url") || strings.Contains(got.err, "--data") {
			t.Errorf("%s: %s", url, got.err)
		}
	}
	expectExit(t, run(t, t.TempDir(), "list_users"), exitUnavailable, "use --url")
}
