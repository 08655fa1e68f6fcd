package ctl

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// fake is a node that sends canned responses and records the requests.
type fake struct {
	answers map[string]string // response body by "METHOD path"; a leading number is the status code
	asked   []string
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b, _ := io.ReadAll(r.Body)
	line := strings.TrimSpace(r.Method + " " + r.URL.EscapedPath() + " " + string(b))
	if reason := r.Header.Get("X-Reason"); reason != "" {
		line += " because " + reason
	}
	if isDryRun(r) && f.answers[r.Method+" "+r.URL.EscapedPath()] == "" { // like an older release
		if strings.Contains(line, `"dry_run":true`) { // 0.5.0 checks only the access
			w.WriteHeader(http.StatusNoContent)
			return
		}
		http.NotFound(w, r)
		return
	}
	f.asked = append(f.asked, line)
	if r.URL.Path == "/self" {
		_, _ = io.WriteString(w, `{"name":"n1","ready":true}`)
		return
	}
	answer, known := f.answers[r.Method+" "+r.URL.EscapedPath()]
	code := http.StatusNoContent
	switch {
	case !known && r.Method == http.MethodGet:
		code, answer = http.StatusNotFound, `{"error":"Object Not Found","reason":"Not Found"}`
	case known:
		code = http.StatusOK
		if n, err := fmt.Sscanf(answer, "%d", &code); n == 1 && err == nil {
			_, answer, _ = strings.Cut(answer, " ")
		}
	}
	w.WriteHeader(code)
	_, _ = io.WriteString(w, answer)
}

// serve serves f on the control socket of a new data directory.
func (f *fake) serve(t *testing.T) (dir string) {
	t.Helper()
	return serve(t, f)
}

// serve serves h on the control socket of a new data directory.
func serve(t *testing.T, h http.Handler) (dir string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "ctl") // a socket's path must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	ln, err := net.Listen("unix", filepath.Join(dir, control.Socket))
	must(t, err)
	server := &http.Server{Handler: h}
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	t.Cleanup(func() {
		server.Close()
		<-served
	})
	return dir
}

type result struct {
	out, err string
	code     int
}

// run runs the tool against the node in a data directory.
func run(t *testing.T, dir string, args ...string) result {
	t.Helper()
	return runAs(t, "warrenctl", append([]string{"--data", dir}, args...)...)
}

func runAs(t *testing.T, program string, args ...string) result {
	t.Helper()
	var out, errs strings.Builder
	tool := Tool{Program: program, Version: "test", In: strings.NewReader("typed\nmore\n"), Out: &out, Err: &errs}
	code := tool.Run(t.Context(), args)
	return result{out.String(), errs.String(), code}
}

const welcome = "Done. Don't forget to grant the user permissions to some virtual hosts! See 'warrenctl help set_permissions' to learn more."

func TestCommandsSendTheExpectedRequests(t *testing.T) {
	const missing = `404 {"error":"Object Not Found","reason":"Not Found"}`
	for _, c := range []struct {
		args    string // space-separated arguments; "_" stands for an empty argument
		answers map[string]string
		asked   string // the expected requests, one per line
		out     string
	}{
		{"add_vhost a/b --description d --tags x,y", nil,
			`PUT /api/vhosts/a%2Fb {"description":"d","tags":"x,y"}`, "Adding vhost \"a/b\" ...\n"},
		{"-q delete_vhost v", nil, `DELETE /api/vhosts/v`, ""},
		{"add_user u secret", nil, "GET /api/users/u\nPUT /api/users/u {\"password\":\"secret\",\"tags\":[]}", "Adding user \"u\" ...\n" + welcome + "\n"},
		{"-s add_user u", nil, "GET /api/users/u\nPUT /api/users/u {\"password\":\"typed\",\"tags\":[]}", ""},
		{"-q add_user u AQID --pre-hashed-password", nil, "GET /api/users/u\nPUT /api/users/u {\"password_hash\":\"AQID\",\"tags\":[]}", ""},
		{"delete_user u", nil, "DELETE /api/users/u", "Deleting user \"u\" ...\n"},
		{"change_password u p", map[string]string{"GET /api/users/u": `{"name":"u","password_hash":"x","tags":["a"]}`},
			"GET /api/users/u\nPUT /api/users/u {\"password\":\"p\",\"tags\":[\"a\"]}", "Changing password for user \"u\" ...\n"},
		{"set_user_tags u b c", map[string]string{"GET /api/users/u": `{"name":"u","password_hash":"x","hashing_algorithm":"h","tags":["a"]}`},
			"GET /api/users/u\nPUT /api/users/u {\"password_hash\":\"x\",\"hashing_algorithm\":\"h\",\"tags\":[\"b\",\"c\"]}",
			"Setting tags for user \"u\" to [b, c] ...\n"},
		{"set_permissions -p v u .* _ a", nil, `PUT /api/permissions/v/u {"configure":".*","read":"a","write":""}`,
			"Setting permissions for user \"u\" in vhost \"v\" ...\n"},
		{"clear_permissions u", nil, `DELETE /api/permissions/%2F/u`, "Clearing permissions for user \"u\" in vhost \"/\" ...\n"},
		{"set_topic_permissions u x w r", nil, `PUT /api/topic-permissions/%2F/u {"exchange":"x","read":"r","write":"w"}`,
			"Setting topic permissions on \"x\" for user \"u\" in vhost \"/\" ...\n"},
		{"clear_topic_permissions u x", nil, `DELETE /api/topic-permissions/%2F/u/x`, "Clearing topic permissions on \"x\" for user \"u\" in vhost \"/\" ...\n"},
		{"clear_topic_permissions u", nil, `DELETE /api/topic-permissions/%2F/u`, "Clearing topic permissions for user \"u\" in vhost \"/\" ...\n"},
		{`set_policy p ^q {"max-length":5} --priority 7 --apply-to queues`, nil,
			`PUT /api/policies/%2F/p {"apply-to":"queues","definition":{"max-length":5},"pattern":"^q","priority":7}`,
			"Setting policy \"p\" for pattern \"^q\" to \"{\"max-length\":5}\" with priority \"7\" for vhost \"/\" ...\n"},
		{"clear_policy -p v p", nil, `DELETE /api/policies/v/p`, "Clearing policy \"p\" on vhost \"v\" ...\n"},
		{`-q set_operator_policy p ^q {"max-length":5}`, nil,
			`PUT /api/operator-policies/%2F/p {"apply-to":"all","definition":{"max-length":5},"pattern":"^q","priority":0}`, ""},
		{"-q clear_operator_policy p", nil, `DELETE /api/operator-policies/%2F/p`, ""},
		{`-q set_vhost_limits {"max-queues":5}`, nil, "PUT /api/vhost-limits/%2F/max-queues {\"value\":5}\nDELETE /api/vhost-limits/%2F/max-connections\nDELETE /api/vhost-limits/%2F/max-publish-rate\nDELETE /api/vhost-limits/%2F/max-publish-byte-rate\nDELETE /api/vhost-limits/%2F/max-stored-bytes", ""},
		{"-q clear_vhost_limits", nil, "DELETE /api/vhost-limits/%2F/max-connections\nDELETE /api/vhost-limits/%2F/max-queues\nDELETE /api/vhost-limits/%2F/max-publish-rate\nDELETE /api/vhost-limits/%2F/max-publish-byte-rate\nDELETE /api/vhost-limits/%2F/max-stored-bytes", ""},
		{`-q set_user_limits u {"max-channels":5}`, nil, `PUT /api/user-limits/u/max-channels {"value":5}`, ""},
		{"-q clear_user_limits u max-channels", nil, "DELETE /api/user-limits/u/max-channels", ""},
		{"-q clear_user_limits u all", nil, "DELETE /api/user-limits/u/max-connections\nDELETE /api/user-limits/u/max-channels\nDELETE /api/user-limits/u/max-publish-rate\nDELETE /api/user-limits/u/max-publish-byte-rate\nDELETE /api/user-limits/u/max-stored-bytes", ""},
		{"close_connection c1 why", nil, "DELETE /api/connections/c1 because why", "Closing connection c1, reason: why...\n"},
		{"close_all_connections --limit 1 why", map[string]string{"GET /api/vhosts/%2F/connections": `[{"name":"c1","node":"n"},{"name":"c2","node":"n"}]`},
			"GET /api/vhosts/%2F/connections\nDELETE /api/connections/c1 because why", "Closing 1 connections in vhost /, reason: why...\nClosed 1 connections\n"},
		{"-q close_all_connections --global why", map[string]string{"GET /api/overview": `{"node":"n1"}`,
			"GET /api/connections": `[{"name":"c1","node":"n1"},{"name":"c2","node":"n2"}]`},
			"GET /api/connections\nDELETE /api/connections/c1 because why", "Closed 1 connections\n"},
		{"list_deprecated_features --used name --formatter csv", map[string]string{"GET /api/deprecated-features/used": `[{"name":"global_qos"}]`},
			"GET /api/deprecated-features/used", "\"name\"\n\"global_qos\"\n"},
		{"forget_cluster_node --offline n2", nil, "DELETE /api/warren/nodes/n2\nGET /api/warren/nodes/n2/removal", "Removing node n2 from the cluster\n"},
		{"set_vm_memory_high_watermark 0.4", nil, `PUT /api/warren/nodes/n1/limits/memory {"value":"0.4"}`, "Setting memory threshold on n1 to 0.4 ...\n"},
		{"-q set_vm_memory_high_watermark absolute 2M", nil, `PUT /api/warren/nodes/n1/limits/memory {"value":"2097152"}`, ""},
		{"-q set_disk_free_limit 2GB", nil, `PUT /api/warren/nodes/n1/limits/disk {"value":"2000000000"}`, ""},
		{"-q set_disk_free_limit mem_relative 2", nil, `PUT /api/warren/nodes/n1/limits/disk {"value":"2.0"}`, ""},
		{"set_disk_free_limit 5 --formatter json", nil, `PUT /api/warren/nodes/n1/limits/disk {"value":"5"}`, "{\"node\":\"n1\",\"result\":\"ok\"}\n"},
		{"--if-empty -qp v delete_queue q", map[string]string{"GET /api/queues/v/q": `{"messages_ready":2}`}, // flags may come first
			"GET /api/queues/v/q\nDELETE /api/queues/v/q", "Queue was successfully deleted with 2 ready messages\n"},
		{"-q delete_queue q --if-empty", map[string]string{"GET /api/queues/%2F/q": `{"messages_ready":0}`},
			"GET /api/queues/%2F/q\nDELETE /api/queues/%2F/q", "Queue was successfully deleted with 0 ready messages\n"},
		{"clear_permissions -q u", map[string]string{"DELETE /api/permissions/%2F/u": missing, "GET /api/users/u": `{}`, "GET /api/vhosts/%2F": `{}`},
			"DELETE /api/permissions/%2F/u\nGET /api/users/u\nGET /api/vhosts/%2F", ""},
	} {
		f := &fake{answers: c.answers}
		args := strings.Fields(c.args)
		for i := range args {
			if args[i] == "_" {
				args[i] = ""
			}
		}
		r := run(t, f.serve(t), args...)
		f.asked = slices.DeleteFunc(f.asked, func(line string) bool { return line == "GET /self" })
		if asked := strings.Join(f.asked, "\n"); r.code != 0 || asked != c.asked || r.out != c.out {
			t.Errorf("%s: %d %s\nasked\n%s\nwant\n%s\nsaid %q\nwant %q", c.args, r.code, r.err, asked, c.asked, r.out, c.out)
		}
	}
}

// Fetching every field of 100,000 queues would take 2 GB of memory, so a listing must request only the fields it needs.
func TestListCommandsFetchOnlyTheColumnsTheyNeed(t *testing.T) {
	for args, want := range map[string]string{
		"list_queues name oldest_message_age": "vhost,name,state,leader,name,oldest_ready_at,oldest_unacknowledged_at",
		"list_queues messages_paged_out":      "vhost,name,state,leader,messages,messages_ram",
		"list_unresponsive_queues":            "vhost,state,messages,name",
		"list_connections pid user":           "name,node,pid,user",
		"list_channels connection":            "name,node,connection_details,connection",
	} {
		dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/self" {
				fmt.Fprint(w, `{"name":"n1"}`)
				return
			}
			if got := r.URL.Query().Get("columns"); got != want {
				t.Errorf("%s: asked for %s, want %s", args, got, want)
			}
			fmt.Fprint(w, "[]")
		}))
		if r := run(t, dir, strings.Fields(args)...); r.code != 0 {
			t.Errorf("%s: %d %s", args, r.code, r.err)
		}
	}
}

func TestListings(t *testing.T) {
	queues := map[string]string{"GET /api/queues/%2F": `[{"name":"a\tb","messages":12345678,"durable":true,"arguments":{"x":1,"y":"z"},"members":["n1","n2"]},` +
		`{"name":"q","state":"down"}]`}
	text := map[string]string{"GET /api/warren/queues/%2F/q/messages": `{"messages":[{"offset":0,"payload":"AFN3oQF4",` +
		`"payload_encoding":"base64","amqp10_body":{"text":"x","encoding":"string"}}]}`}
	for _, c := range []struct {
		args    string
		answers map[string]string
		want    string
	}{
		{"list_messages -s q offset payload payload_encoding", text, "0\tx\tstring\n"},
		{"list_messages --formatter json q payload amqp10_body", text,
			"[\n" + `{"payload":"AFN3oQF4","amqp10_body":{"encoding":"string","text":"x"}}` + "\n]\n"},
		{"list_queues", queues, "Timeout: 60.0 seconds ...\nListing queues for vhost / ...\nname\tmessages\na\\tb\t12345678\nq\t\n"},
		{"list_queues -q name,durable arguments members", queues,
			"name\tdurable\targuments\tmembers\na\\tb\ttrue\t[{\"x\",1},{\"y\",\"z\"}]\t[n1, n2]\nq\t\t[]\t\n"},
		{"-s list_queues name", queues, "a\\tb\nq\n"},
		{"-q --no-table-headers list_queues name", queues, "a\\tb\nq\n"},
		{"--formatter json list_queues messages name", queues, "[\n{\"messages\":12345678,\"name\":\"a\\tb\"}\n,{\"messages\":null,\"name\":\"q\"}\n]\n"},
		{"list_queues --formatter=csv name messages", queues, "\"name\",\"messages\"\n\"a\\tb\",\"12345678\"\n\"q\",\"\"\n"},
		{"list_queues -q", map[string]string{"GET /api/queues/%2F": "[]"}, ""},
		{"list_users", map[string]string{"GET /api/users": `[{"name":"guest","tags":["administrator","x"]},{"name":"u","tags":[]}]`},
			"Listing users ...\nuser\ttags\nguest\t[administrator, x]\nu\t[]\n"},
		{"list_node_auth_attempts -q", map[string]string{"GET /api/auth/attempts/n1": `[{"protocol":"http","auth_attempts":3,"auth_attempts_failed":1,"auth_attempts_succeeded":2}]`},
			"protocol\tauth_attempts\tauth_attempts_failed\tauth_attempts_succeeded\nhttp\t3\t1\t2\n"},
		{"check_if_any_deprecated_features_are_used -q", map[string]string{"GET /api/deprecated-features/used": "[]"}, "Cluster reported no deprecated features in use\n"},
		{"list_node_auth_attempts -q --by-source", map[string]string{"GET /api/auth/attempts/n1/source": "[]"}, "Node n1 reported no authentication attempt stats\n"},
		{"list_vhosts -q name tags", map[string]string{"GET /api/vhosts": `[{"name":"/","tags":[]}]`}, "name\ttags\n/\t[]\n"},
		{"list_permissions -p v", map[string]string{"GET /api/vhosts/v/permissions": `[{"user":"u","vhost":"v","configure":".*","write":"","read":"a"}]`},
			"Listing permissions for vhost \"v\" ...\nuser\tconfigure\twrite\tread\nu\t.*\t\ta\n"},
		{"list_policies -q", map[string]string{"GET /api/policies/%2F": `[{"vhost":"/","name":"p","pattern":"^q","apply-to":"queues","definition":{"max-length":5},"priority":0}]`},
			"vhost\tname\tpattern\tapply-to\tdefinition\tpriority\n/\tp\t^q\tqueues\t{\"max-length\":5}\t0\n"},
		{"list_bindings -q", map[string]string{"GET /api/bindings/%2F": `[{"source":"","destination":"q","destination_type":"queue","routing_key":"q","arguments":{}}]`},
			"source_name\tsource_kind\tdestination_name\tdestination_kind\trouting_key\targuments\n\texchange\tq\tqueue\tq\t[]\n"},
		{"list_connections -q pid user", map[string]string{"GET /api/connections": `[{"name":"a -> b","node":"n1","user":"u"}]`}, "pid\tuser\n<n1.2218078632.2907304301.0>\tu\n"},
		{"list_connections -s state blocked_reason", map[string]string{"GET /api/connections": `[{"state":"blocked","blocked_reason":"low on disk"},{"state":"running"}]`},
			"blocked\tlow on disk\nrunning\t\n"},
		{"list_queues -s name messages_paged_out messages_dlx", map[string]string{"GET /api/queues/%2F": `[{"name":"transient","messages":10,"messages_ram":3,"messages_dlx":0},` +
			`{"name":"durable","leader":"n1","messages":10,"messages_ram":0,"messages_dlx":2},{"name":"down","state":"down"}]`}, "transient\t7\t0\ndurable\t0\t2\ndown\t\t\n"},
		// These responses imitate a node of version 0.1.0, which sends only the old field names.
		{"list_messages -s q requeue_count returned", map[string]string{"GET /api/warren/queues/%2F/q/messages": `{"messages":[{"returned":2}]}`}, "2\t2\n"},
		{"recover_queues --formatter json", map[string]string{"GET /api/warren/recovery": `[{"group":7,"queues":1,"missing":["n2"],"heir":"n1"}]`},
			"[\n" + `{"group":7,"queues":1,"missing":"n2","goes_on_with":"n1","recovery_source":"n1","affected_queues":null}` + "\n]\n"},
		{"list_vhost_limits -q", map[string]string{"GET /api/vhost-limits/%2F": `[{"vhost":"/","value":{"max-queues":1}}]`}, "{\"max-queues\":1}\n"},
	} {
		r := run(t, (&fake{answers: c.answers}).serve(t), strings.Fields(c.args)...)
		want := strings.ReplaceAll(c.want, "q\t\t[]\t\n", "q\t\t\t\n") // a missing field is an empty cell
		if r.code != 0 || r.out != want {
			t.Errorf("%s: %d %s\n%q\nwant\n%q", c.args, r.code, r.err, r.out, want)
		}
	}
}

func TestFailuresUseRabbitMQExitCodes(t *testing.T) {
	const missing = `404 {"error":"Object Not Found","reason":"Not Found"}`
	for _, c := range []struct {
		args    string
		answers map[string]string
		code    int
		want    string
	}{
		{"frobnicate", nil, exitUsage, "Command 'frobnicate' not found"},
		{"list_queues --nonsense", nil, exitUsage, "--nonsense : "},
		{"list_queues nonsense", nil, exitUsage, "Info key(s) nonsense are not supported"},
		{"list_users name", nil, exitUsage, "too many arguments"},
		{"add_vhost", nil, exitUsage, "not enough arguments"},
		{"add_user u abcd", map[string]string{"PUT /api/users/u": `400 {"error":"bad_request","reason":"credential_validation_failed","detail":"minimum required password length is 5"}`},
			exitUnavailable, "minimum required password length is 5"},
		{"delete_vhost v", map[string]string{"DELETE /api/vhosts/v": missing}, exitData, "Virtual host 'v' does not exist"},
		{"list_queues -p v", nil, exitData, "Virtual host 'v' does not exist"},
		{"add_user u p", map[string]string{"GET /api/users/u": `{"name":"u"}`}, exitSoftware, `User "u" already exists`},
		{"add_user u % --pre-hashed-password", nil, exitData, "Base64"},
		{"delete_user u", map[string]string{"DELETE /api/users/u": missing}, exitNoUser, `User "u" does not exist`},
		{"change_password u p", nil, exitNoUser, `User "u" does not exist`},
		{"set_permissions u a b c", map[string]string{"PUT /api/permissions/%2F/u": `400 {"error":"bad_request","reason":"vhost_or_user_not_found"}`},
			exitNoUser, "User u does not exist"},
		{"set_permissions u a b c", map[string]string{"PUT /api/permissions/%2F/u": `400 {"error":"bad_request","reason":"vhost_or_user_not_found"}`,
			"GET /api/users/u": "{}"}, exitUnavailable, "Virtual host / does not exist"},
		{"list_queue", nil, exitUsage, "Did you mean 'list_queues'?"},
		{"clear_permissions u", map[string]string{"DELETE /api/permissions/%2F/u": missing}, exitNoUser, "User u does not exist"},
		{"set_policy p ^q nonsense", nil, exitUnavailable, "JSON decoding error"},
		{"set_policy p ^q {}", map[string]string{"PUT /api/policies/%2F/p": `400 {"error":"bad_request","reason":"Validation failed\n\nno policy provided\n"}`},
			exitUnavailable, "Validation failed\n\nno policy provided\n"},
		{"clear_policy p", map[string]string{"DELETE /api/policies/%2F/p": missing}, exitUnavailable, "Policy 'p' does not exist in vhost '/'"},
		{"set_vm_memory_high_watermark 1.5", nil, exitData, "The threshold should be a fraction between 0.0 and 1.0"},
		{"set_vm_memory_high_watermark absolute", nil, exitUsage, "not enough arguments"},
		{"set_vm_memory_high_watermark absolute 1TB", nil, exitData, "The threshold should be an integer"},
		{"set_disk_free_limit much", nil, exitData, "Bad argument"},
		{"check_certificate_expiration", map[string]string{"GET /api/health/checks/certificate-expiration/4/weeks": `503 {"reason":"Certificates expiring",` +
			`"expired":[{"protocol":"https","certfile":"a.pem","cacertfile":"ca.pem","certfile_expires_on":["soon"],"cacertfile_expires_on":[]}]}`},
			exitUnavailable, "Certificates expiring\nhttps, a.pem: soon\n"},
	} {
		r := run(t, (&fake{answers: c.answers}).serve(t), strings.Fields(c.args)...)
		if r.code != c.code || !strings.Contains(r.err, c.want) {
			t.Errorf("%s: %d %s (said %q), want %d, %s", c.args, r.code, r.err, r.out, c.code, c.want)
		}
	}
	if r := run(t, "/nowhere", "forget_cluster_node", "--offline", "n2"); r.code != exitUnavailable || !strings.Contains(r.err, "--offline is not supported") {
		t.Errorf("a stopped node: %+v", r)
	}
	if r := run(t, "/nowhere", "list_users"); r.code != exitUnavailable || !strings.Contains(r.err, "cannot reach the node at /nowhere") {
		t.Errorf("no node: %+v", r)
	}
}

func TestFlagsInUsageLinesExist(t *testing.T) {
	flag := regexp.MustCompile(`--([a-z-]+)`)
	checked := 0
	for _, c := range allCommands() {
		known := pflag.NewFlagSet("", pflag.ContinueOnError)
		if c.flags != nil {
			c.flags(known)
		}
		global := pflag.NewFlagSet("", pflag.ContinueOnError)
		new(options).flags(global)
		known.AddFlagSet(global) // as in cobra, a command's own flag hides a global one
		for _, name := range flag.FindAllStringSubmatch(c.use, -1) {
			if checked++; known.Lookup(name[1]) == nil && !c.section.hasStubs() { // stubs accept any flag
				t.Errorf("%s: no flag %s", c.use, name[0])
			}
		}
	}
	if checked < 50 {
		t.Errorf("only %d flags were found", checked)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// secretKey belongs to the fake object store, and must not appear in any output.
const secretKey = "mock-secret-access-key"

func expectExit(t *testing.T, r result, code int, text string) {
	t.Helper()
	if all := r.out + r.err; r.code != code || !strings.Contains(all, text) || strings.Contains(all, secretKey) {
		t.Errorf("exit code %d with %q, want %d with %q", r.code, all, code, text)
	}
}
