//go:build system

// Package admin replays recorded rabbitmqadmin requests against Warren and compares the responses with RabbitMQ's. The recordings cover
// every command of the Python rabbitmqadmin from RabbitMQ 4.2.5.
package admin

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// own lists the node-specific fields. The comparison ignores their values at any depth of a response.
var own = []string{"password_hash", "mem_used", "rabbitmq_version", "cluster_name", "peer_port"}

// differs maps a command to the reason why Warren's response differs from RabbitMQ's.
var differs = map[string]string{
	"-V / list bindings source destination routing_key properties_key": "the key of arguments is a hash, of which each has its own",
	"list queues name arguments":                                       "RabbitMQ 4 adds a queue's type to its arguments",
	"list exchanges":                                                   "there is no exchange for the log",
	"-V / list exchanges name type internal arguments":                 "there is no exchange for the log",
	"export defs.json":                                                 "broker/management compares such files",
	"-V v1 export defs-v1.json":                                        "broker/management compares such files",
}

// exchange is a recorded rabbitmqadmin request and RabbitMQ's response. It can contain two placeholders: NODE is the node name, and CLIENT
// is the connection name of an idle consumer.
type exchange struct {
	command                    string
	code, method, target, body string
	answer                     string
}

func TestRabbitmqadminResponsesMatchRabbitMQ(t *testing.T) {
	n := live.Start(t, node.Config{}, "NODE")[0]
	client := wait(t, n.AMQP)
	asked := recorded(t)
	if len(asked) < 70 {
		t.Errorf("%d requests", len(asked))
	}
	for _, x := range asked {
		t.Run(x.command, func(t *testing.T) {
			code, answer := ask(t, n.HTTP, &x, client)
			if code != x.code {
				t.Fatalf("%s %s %s\nis   %s %s\nwant %s %s", x.method, x.target, x.body, code, answer, x.code, x.answer)
			}
			if x.answer == "" {
				return
			}
			var theirs, ours any
			if err := json.Unmarshal([]byte(x.answer), &theirs); err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal([]byte(answer), &ours); err != nil {
				t.Fatalf("%s: %v", answer, err)
			}
			switch why := lacks(ours, theirs, columns(t, x.target)); {
			case why == "" && differs[x.command] != "":
				t.Errorf("no longer differs: %s", differs[x.command])
			case why != "" && differs[x.command] == "":
				t.Errorf("%s %s %s: %s\nis   %s\nwant %s", x.method, x.target, x.body, why, answer, x.answer)
			}
		})
	}
}

// wait starts an idle consumer and returns its connection name.
func wait(t *testing.T, addr string) string {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("held", true, false, false, false, nil)
	}
	if err == nil {
		_, err = ch.Consume("held", "tag", false, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%s -> %s", conn.LocalAddr(), conn.RemoteAddr())
}

func recorded(t *testing.T) (all []exchange) {
	t.Helper()
	f, err := os.Open("testdata/rabbitmqadmin-4.2.5")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if command, begins := strings.CutPrefix(lines.Text(), "# rabbitmqadmin "); begins {
			all = append(all, exchange{command: command})
			continue
		}
		x := &all[len(all)-1]
		if answer, is := strings.CutPrefix(lines.Text(), "\t"); is {
			x.answer = answer
			continue
		}
		parts := append(strings.SplitN(lines.Text(), " ", 4), "")
		x.code, x.method, x.target, x.body = parts[0], parts[1], parts[2], parts[3]
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}

func ask(t *testing.T, addr string, x *exchange, client string) (code, answer string) {
	t.Helper()
	target := strings.ReplaceAll(x.target, "CLIENT", url.PathEscape(client))
	r, err := http.NewRequest(x.method, "http://"+addr+target, strings.NewReader(x.body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	if x.body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	b, err := io.ReadAll(got.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(got.StatusCode), strings.ReplaceAll(string(b), client, "CLIENT")
}

// columns returns the columns that a request selects. The test compares only these, because RabbitMQ sometimes returns extra columns.
func columns(t *testing.T, target string) []string {
	t.Helper()
	u, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	if names := u.Query().Get("columns"); names != "" {
		return strings.Split(names, ",")
	}
	return nil
}

// wanted reports whether the named field is among the selected columns. inner lists the selected subfields, or is nil if all are selected.
func wanted(columns []string, name string) (inner []string, is bool) {
	for _, c := range columns {
		if c == name {
			return nil, true
		}
		if below, has := strings.CutPrefix(c, name+"."); has {
			inner = append(inner, below)
		}
	}
	return inner, columns == nil || inner != nil
}

// lacks compares Warren's response with RabbitMQ's and describes any missing data. It returns "" if nothing is missing. It ignores extra
// fields and list order.
func lacks(ours, theirs any, columns []string) string {
	switch theirs := theirs.(type) {
	case map[string]any:
		ours, _ := ours.(map[string]any)
		for name, value := range theirs {
			inner, is := wanted(columns, name)
			if !is || slices.Contains(own, name) {
				continue
			}
			if mine, has := ours[name]; !has {
				return "no " + name
			} else if why := lacks(mine, value, inner); why != "" {
				return name + ": " + why
			}
		}
	case []any:
		ours, _ := ours.([]any)
		for _, one := range theirs {
			if !slices.ContainsFunc(ours, func(mine any) bool { return lacks(mine, one, columns) == "" }) {
				return fmt.Sprintf("no %v", one)
			}
		}
		if len(ours) != len(theirs) {
			return fmt.Sprintf("%d and not %d", len(ours), len(theirs))
		}
	default:
		if !reflect.DeepEqual(ours, theirs) {
			return fmt.Sprintf("%v and not %v", ours, theirs)
		}
	}
	return ""
}
