//go:build system

package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/compat/diff"
	"github.com/warrenmq/warren/test/live"
)

// These files hold the authorization matrix, with a row for each HTTP API route and a column for each combination of user tag and
// permissions. recordedRights was recorded from RabbitMQ 3.10. ownRights covers Warren's new or deliberately different routes.
const (
	recordedRights = "testdata/rights-3.10.txt"
	ownRights      = "testdata/rights.txt"
)

const rightsHead = `# Whom RabbitMQ 3.10 lets in: go test -tags system ./test/compat -run AuthorizationMatrix -record
#
# The first cell is for who sends no credentials. Then come users without a tag and those with the tag
# management, policymaker, monitoring, administrator, impersonator: of each the one without access to the
# virtual host, and those who may nothing there, read, write, both, configure, configure and read, configure
# and write, all. The number is the status for those who are let in.
#
#   +  is let in                          v  "User not authorised to access virtual host"
#   0  likewise, and shown an empty list  o  "User not authorised to access object"
#   ?  is asked for credentials           m  "Not monitor user"
#   l  "Login failed"                     a  "Not administrator user"
#   t  "Not management user"              r  "Access refused.", by the permissions
#   q, x, d  access to a queue, an exchange, the default exchange is refused by name; in capitals: in other words

`

// refusals maps the HTTP status and reason of a denied request to the character that represents it in the authorization matrix.
var refusals = map[string]byte{
	"401 ": '?', "401 Login failed": 'l', "401 Not management user": 't', "401 User not authorised to access virtual host": 'v',
	"401 User not authorised to access object": 'o', "401 Not monitor user": 'm', "401 Not administrator user": 'a', "401 Access refused.": 'r',
	"401 ACCESS_REFUSED - access to queue 'q' in vhost 'v' refused for user 'user'":                  'q',
	"400 403 ACCESS_REFUSED - access to exchange 'x' in vhost 'v' refused for user 'user'":           'x',
	"400 403 ACCESS_REFUSED - access to exchange 'amq.default' in vhost 'v' refused for user 'user'": 'd',
	"401 ACCESS_REFUSED - access to queue 'aliveness-test' in vhost 'v' refused for user 'user'":     'Q',
	"401 ACCESS_REFUSED - access to exchange 'amq.default' in vhost 'v' refused for user 'user'":     'D',
	"401 access to queue 'q' in vhost 'v' refused for user 'user'":                                   'Q',
	"401 access to exchange 'later' in vhost 'v' refused for user 'user'":                            'X',
	"401 access to exchange 'amq.default' in vhost 'v' refused for user 'user'":                      'D',

	`401 the standby link needs a user with the tag "standby"; create one on the primary with "warrenctl add_user NAME" and ` +
		`"warrenctl set_user_tags NAME standby", and give it to follow`: 's',
}

// whichAccess matches the name of the missing permission in an error. RabbitMQ has included the name since 3.12.
var whichAccess = regexp.MustCompile(`(configure|write|read) access`)

// open lists the only API routes that need no authentication: four health checks. The UI assets and the OAuth login
// flow are also public, but expose no cluster data.
var open = []string{
	"GET /api/health/checks/below-node-connection-limit",
	"GET /api/health/checks/is-in-service",
	"GET /api/health/checks/reached-target-cluster-size",
	"GET /api/health/checks/ready-to-serve-clients",
}

// asked is a broker whose HTTP API is called as various users, to find out which users may use each route.
type asked struct {
	*testing.T
	http, amqp string
	ours       bool              // true for Warren: all routes exist, and every GET route also supports HEAD
	values     map[string]string // broker-specific values of path variables
	users      []string          // each user name encodes the user's tags and permissions
	client     *amqp.Connection  // logged in as the user "target"
}

// permissions lists the combinations of configure (c), write (w) and read (r). "outside" means no access to the virtual host.
var permissions = []string{"outside", "---", "--r", "-w-", "-wr", "c--", "c-r", "cw-", "cwr"}

// prepare creates the objects and users for the requests.
func (b *asked) prepare(also ...string) {
	for _, r := range append(there, also...) {
		b.must(r)
	}
	for _, tag := range []string{"none", "management", "policymaker", "monitoring", "administrator", "impersonator"} {
		for _, may := range permissions {
			user := tag + "." + may
			b.must(fmt.Sprintf(`PUT /api/users/%s {"password":%q,"tags":%q}`, user, user, strings.TrimPrefix(tag, "none")))
			if may != permissions[0] {
				to := strings.NewReplacer("-", `""`, "c", `".*"`, "w", `".*"`, "r", `".*"`)
				b.must(fmt.Sprintf(`PUT /api/permissions/v/%s {"configure":%s,"write":%s,"read":%s}`, user, to.Replace(may[:1]), to.Replace(may[1:2]), to.Replace(may[2:])))
			}
			b.users = append(b.users, user)
		}
	}
	b.values = map[string]string{}
	var overview struct{ Node string }
	b.get("/api/overview", &overview)
	b.values["node"] = overview.Node
	_, b.values["port"], _ = net.SplitHostPort(b.http)
}

// must sends a request as guest and fails the test on an error. Deleting a missing object is not an error.
func (b *asked) must(r string) {
	b.Helper()
	method, rest, _ := strings.Cut(r, " ")
	path, body, _ := strings.Cut(rest, " ")
	code, text := b.send("guest", method, path, body)
	if code >= 300 && (method != http.MethodDelete || code != http.StatusNotFound) {
		b.Fatalf("%s: %d %s", r, code, text)
	}
}

func (b *asked) get(path string, into any) {
	b.Helper()
	code, text := b.send("guest", http.MethodGet, path, "")
	if err := json.Unmarshal(text, into); err != nil {
		b.Fatalf("GET %s: %d %v", path, code, err)
	}
}

// send sends a request as user, or anonymously if user is empty. The password equals the user name. The code is 0 if there was no response.
func (b *asked) send(user, method, path, body string) (code int, answer []byte) {
	b.Helper()
	r, err := http.NewRequestWithContext(b.Context(), method, "http://"+b.http+path, strings.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	switch {
	case path == "/api/login" && method == http.MethodPost: // takes the credentials as form fields
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Body = io.NopCloser(strings.NewReader(url.Values{"username": {user}, "password": {user}}.Encode()))
		r.ContentLength = -1
	case user != "":
		r.SetBasicAuth(user, user)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil { // RabbitMQ 3.10 never responds to some requests, for any user
		b.Logf("%s %s: %v", method, path, err)
		return 0, nil
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "text/event-stream" { // do not read an event stream, because it never ends
		return resp.StatusCode, nil
	}
	if answer, err = io.ReadAll(resp.Body); err != nil {
		b.Fatalf("%s %s: %v", method, path, err)
	}
	return resp.StatusCode, answer
}

// pathOf returns the default path for a route pattern.
func (b *asked) pathOf(pattern string) string {
	b.Helper()
	segments, last := strings.Split(pattern, "/"), ""
	for i, segment := range segments {
		name, variable := strings.CutPrefix(segment, "{")
		if !variable {
			last = segment
			continue
		}
		name = strings.TrimSuffix(name, "}")
		value := cmp.Or(b.values[last+" "+name], b.values[name], usual[last+" "+name], usual[name])
		if value == "" {
			b.Fatalf("%s: the matrix has no value for {%s}", pattern, name)
		}
		segments[i] = url.PathEscape(value)
	}
	return strings.Join(segments, "/")
}

// connect logs in as the user "target", opens a channel and consumes from a dedicated queue.
func (b *asked) connect() {
	b.Helper()
	if b.client != nil {
		b.client.Close() // the broker may have closed it already
	}
	var (
		ch  *amqp.Channel
		err error
	)
	if b.client, err = amqp.Dial("amqp://target:target@" + b.amqp + "/v"); err == nil {
		ch, err = b.client.Channel()
	}
	if err == nil {
		_, err = ch.QueueDeclare("consumed", true, false, false, false, nil)
	}
	if err == nil {
		_, err = ch.Consume("consumed", "", false, false, false, false, nil)
	}
	if err != nil {
		b.Fatal(err)
	}
	name := fmt.Sprintf("%v -> %v", b.client.LocalAddr(), b.client.RemoteAddr())
	b.values["connections name"], b.values["channels name"] = name, name+" (1)"
	(&client{T: b.T}).eventually(name+" is listed", func() bool {
		code, _ := b.send("guest", http.MethodGet, b.pathOf("/api/channels/{name}"), "")
		_, consumers := b.send("guest", http.MethodGet, "/api/consumers/v", "")
		return code == http.StatusOK && string(consumers) != "[]"
	})
}

// clients matches the paths that expose client connections and their resources.
var clients = regexp.MustCompile(`/(connections|channels|consumers|users/{user}/queues)`)

// row calls a route anonymously and as each user, and returns the outcomes as one row of the authorization matrix.
func (b *asked) row(line string, x request) string {
	b.Helper()
	method, pattern, _ := strings.Cut(line, " ")
	var row strings.Builder
	var codes []string
	changed := true
	for i, user := range append([]string{""}, b.users...) {
		if i%len(permissions) == 1 {
			row.WriteByte(' ')
		}
		if changed && clients.MatchString(pattern) {
			b.connect()
		}
		if changed && x.before != "" {
			b.must(x.before)
		}
		cell, code := b.try(user, method, cmp.Or(x.path, b.pathOf(pattern)), strings.ReplaceAll(x.body, "{node}", b.values["node"]))
		row.WriteByte(cell)
		if code != "" && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
		changed = code != "" && method != http.MethodGet
	}
	return row.String() + "  " + strings.Join(codes, ",")
}

// try sends a request as user. It returns the character for the authorization matrix and, if access was granted, the HTTP status.
func (b *asked) try(user, method, path, body string) (cell byte, let string) {
	b.Helper()
	code, answer := b.send(user, method, path, body)
	if b.ours && method == http.MethodGet {
		if head, _ := b.send(user, http.MethodHead, path, ""); head != code {
			b.Errorf("GET %s as %q is answered %d, and HEAD %d", path, user, code, head)
		}
	}
	var refusal struct{ Reason any }
	if code >= http.StatusBadRequest && len(answer) > 0 {
		if err := json.Unmarshal(answer, &refusal); err != nil {
			b.Errorf("%s %s as %q: %d %s: %v", method, path, user, code, answer, err)
		}
	}
	told := strings.ReplaceAll(fmt.Sprint(code, " ", cmp.Or(refusal.Reason, any(""))), "'"+user+"'", "'user'")
	cell, refused := refusals[whichAccess.ReplaceAllString(told, "access")]
	switch {
	case refused:
		return cell, ""
	case code == http.StatusUnauthorized:
		b.Errorf("%s %s as %q: unrecognized refusal: %s", method, path, user, told)
	case string(answer) == "[]":
		return '0', fmt.Sprint(code)
	}
	return '+', fmt.Sprint(code)
}

// matrix returns the authorization matrix, with rows for every route that the broker serves.
func (b *asked) matrix(lines []string) map[string]string {
	rows := make(map[string]string)
	for _, line := range lines {
		method, pattern, _ := strings.Cut(line, " ")
		if strings.Contains(pattern, "{name}") && b.client == nil {
			b.connect()
		}
		if code, _ := b.send("", method, b.pathOf(pattern), ""); !b.ours && (code == http.StatusNotFound || code == http.StatusMethodNotAllowed) {
			continue // RabbitMQ does not have this route
		}
		tried := requests[line]
		if tried == nil {
			tried = []request{{}}
		}
		for _, x := range tried {
			rows[strings.TrimSpace(line+" "+x.what)] = b.row(line, x)
		}
	}
	return rows
}

// routes returns "METHOD /pattern" for each entry in the node's route table.
func (b *asked) routes() (lines []string) {
	var api struct{ Paths map[string]map[string]any }
	b.get("/api/warren/openapi.json", &api)
	for path, methods := range api.Paths {
		for method := range methods {
			lines = append(lines, strings.ToUpper(method)+" "+path)
		}
	}
	slices.SortFunc(lines, byPath)
	return lines
}

// byPath orders routes by path, with creation before deletion.
func byPath(a, b string) int {
	methods := []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete}
	m1, p1, _ := strings.Cut(a, " ")
	m2, p2, _ := strings.Cut(b, " ")
	return cmp.Or(strings.Compare(p1, p2), cmp.Compare(slices.Index(methods, m1), slices.Index(methods, m2)))
}

// rights reads an authorization matrix from a file.
func rights(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	rows := make(map[string]string)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		i := strings.LastIndex(line, "  ")
		if _, twice := rows[line[i+2:]]; twice {
			t.Errorf("%s: duplicate %q", file, line)
		}
		rows[line[i+2:]] = line[:i]
	}
	return rows
}

// recordRights records the authorization matrix from RabbitMQ.
func recordRights(t *testing.T, routes []string) {
	t.Helper()
	b, end, err := diff.StartRabbitMQ(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	rabbit := asked{T: t, http: b.HTTP, amqp: b.Addrs[0]}
	rabbit.prepare()
	text, rows := rightsHead, rabbit.matrix(routes)
	for _, line := range slices.SortedFunc(maps.Keys(rows), byPath) {
		text += rows[line] + "  " + line + "\n"
	}
	if err := os.WriteFile(recordedRights, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The test calls every route with every combination of tag and permissions.
func TestRoutesMatchTheAuthorizationMatrix(t *testing.T) {
	n := live.Start(t, node.Config{}, "n1")[0]
	warren := asked{T: t, http: n.HTTP, amqp: n.AMQP, ours: true}
	routes := warren.routes()
	if *record {
		recordRights(t, routes)
	}
	for line := range requests {
		if !slices.Contains(routes, line) {
			t.Errorf("%s has a test request but no route", line)
		}
	}
	want := rights(t, recordedRights)
	for line, row := range rights(t, ownRights) {
		if want[line] == row {
			t.Errorf("%s: the override in %s is the same as RabbitMQ's result", line, ownRights)
		}
		want[line] = row
	}
	warren.prepare(`PUT /api/exchanges/v/later {"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`)
	got := warren.matrix(routes)
	var strangers []string
	for _, line := range slices.SortedFunc(maps.Keys(got), byPath) {
		if got[line] != want[line] {
			t.Errorf("%s\nis   %s\nwant %s", line, got[line], want[line])
		}
		if !strings.Contains("?l", got[line][:1]) {
			strangers = append(strangers, line)
		}
		delete(want, line)
	}
	for line := range want {
		t.Errorf("%s is not served", line)
	}
	if !slices.Equal(strangers, open) {
		t.Errorf("unauthenticated clients can access\n%q, want\n%q", strangers, open)
	}
}
