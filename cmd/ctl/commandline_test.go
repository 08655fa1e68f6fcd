package ctl

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// accepts reports whether a command line gets past the parser. It does not run the command.
func accepts(t *testing.T, c command, args ...string) (ran bool) {
	t.Helper()
	c.offline, c.run = true, func(*call, []string) error { ran = true; return nil }
	var out strings.Builder
	tool := Tool{Program: "rabbitmq-upgrade", Out: &out, Err: &out, typedArgs: args}
	root := tool.root()
	root.RemoveCommand(root.Commands()...)
	root.AddCommand(tool.cobra(&c))
	root.SetArgs(append([]string{c.name()}, args...))
	if err := root.ExecuteContext(t.Context()); (err == nil) != ran {
		t.Errorf("%s %q: ran is %v, with the error %v", c.name(), args, ran, err)
	}
	return ran
}

func placeholders(n int) []string { return slices.Repeat([]string{"1"}, n) }

func TestEveryCommandRefusesAmbiguousInput(t *testing.T) {
	t.Parallel()
	for _, c := range allCommands() {
		if c.section.hasStubs() {
			continue
		}
		expect := func(want bool, args ...string) {
			t.Helper()
			if accepts(t, *c, append(placeholders(c.minArgs), args...)...) != want {
				t.Errorf("%s %q: accepted is %v", c.name(), args, !want)
			}
		}
		expect(true, "-n", "a", "--node=a", "-q", "-q", "--password=--dry-run")
		for _, line := range []string{"-p a --vhost b", "--vhost=", "--url=", "--node=", "--dry-run --dry-run=false", "--password --dry-run", "--vhots=a"} {
			expect(false, strings.Fields(line)...)
		}
		if c.maxArgs >= 0 {
			expect(false, placeholders(c.maxArgs-c.minArgs+1)...)
		}
		own := pflag.NewFlagSet("", pflag.ContinueOnError)
		if c.flags != nil {
			c.flags(own)
		}
		own.VisitAll(func(f *pflag.Flag) {
			flag := "--" + f.Name + "="
			_, combines := f.Value.(pflag.SliceValue)
			expect(true, flag+"1", flag+"1")
			expect(combines, flag+"1", flag+"0")
			expect(f.Value.Type() == "string" && slices.Contains(c.flagsThatMayBeEmpty(), f.Name), flag)
		})
		for i := range max(c.minArgs, c.maxArgs) {
			args := placeholders(max(c.minArgs, c.maxArgs))
			args[i] = ""
			if accepts(t, *c, args...) != c.mayBeEmpty(i) {
				t.Errorf("%s %q: accepted is %v", c.name(), args, !c.mayBeEmpty(i))
			}
		}
	}
}

func TestDryRunsSendNoMutatingRequests(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range allCommands() {
		if c.offline || c.section == healthChecks || c.section == observability || c.name() == "migrate" { // the migrate command has its own tests
			continue
		}
		t.Run(c.name(), func(t *testing.T) {
			dir := serve(t, readOnlyNode(t))
			run(t, dir, append([]string{c.name(), "--dry-run", "--timeout=0.2"}, placeholders(c.minArgs)...)...)
		})
	}
}

func readOnlyNode(t *testing.T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		reads := r.Method == http.MethodGet || r.URL.Path == "/api/warren/authenticate"
		if !reads && !isPolicyPreview(r) && !isDryRun(r) {
			t.Errorf("a dry run sent %s %s", r.Method, r.URL)
		}
		if r.URL.Query().Has("columns") {
			fmt.Fprint(w, `[{"name":"1"}]`)
		} else {
			fmt.Fprint(w, `{"name":"n1","ready":true}`)
		}
	}
}

// This fake node imitates older nodes, which ignore a filter for the empty routing key. The tool must filter the messages itself.
func TestEmptyRoutingKeyFilterWorksWithOlderNodes(t *testing.T) {
	const path = "/api/warren/queues/%2F/q/messages"
	f := &fake{answers: map[string]string{
		"GET /api/queues/%2F/q": `{"messages":2}`,
		"GET " + path:           `{"messages":[{"number":1,"routing_key":"k"},{"number":2,"routing_key":""}]}`,
	}}
	got := run(t, f.serve(t), "delete_messages", "q", "--yes", "--routing-key", "")
	if want := "POST " + path + `/delete {"numbers":[2],"state":""}`; got.code != 0 || f.asked[len(f.asked)-1] != want {
		t.Errorf("%+v after %q, want %s", got, f.asked, want)
	}
}

func TestPasswordFilesMayHaveAByteOrderMark(t *testing.T) {
	to := target{passwordFile: filepath.Join(t.TempDir(), "password"), env: func(string) string { return "" }}
	for _, text := range []string{"pw\n", "\ufeffpw\r\n", "\xff\xfep\x00w\x00\r\x00\n\x00", "\xfe\xff\x00p\x00w"} {
		must(t, os.WriteFile(to.passwordFile, []byte(text), 0o600))
		if got, err := to.userPassword(); got != "pw" || err != nil {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
