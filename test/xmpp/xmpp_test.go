//go:build system

// Package xmpp tests the XMPP gateway of a three-node cluster with Prosody and slixmpp.
package xmpp

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/docs"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/ports"
)

const (
	python = "/usr/bin/python3" // Debian's interpreter, which has slixmpp
	domain = "amqp.localhost"
	secret = "change-this-secret"
	bob    = "bob@localhost"
	// repeatEvery is the clients' retry interval. Stanzas can be lost while the gateway moves to another node.
	repeatEvery = 3 * time.Second
)

type fixture struct {
	*testing.T
	ctx        context.Context
	warren     *cluster.Warren
	prosody    *cluster.Set
	binary     string
	clientPort string
	examples   map[string]string // the code blocks of docs/protocols/xmpp.md, by language
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// start runs Prosody and Warren with the example configuration from docs/protocols/xmpp.md.
func start(t *testing.T) *fixture {
	binary, err := cluster.Binary() // build first, so that the build does not count toward the timeout
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	f := &fixture{T: t, ctx: ctx, binary: binary, examples: make(map[string]string)}
	addresses, err := ports.Addresses(2)
	f.check(err)
	_, f.clientPort, _ = net.SplitHostPort(addresses[0])
	_, componentPort, _ := net.SplitHostPort(addresses[1])
	page, err := os.ReadFile("../../docs/protocols/xmpp.md")
	f.check(err)
	for _, b := range docs.Blocks(string(page)) {
		f.examples[b.Language] = strings.NewReplacer("5222", f.clientPort, "localhost:5347", addresses[1]).Replace(b.Text)
	}

	f.prosody, err = cluster.RunProsody(ctx, cluster.ProsodyOptions{
		ClientPort: f.clientPort, ComponentPort: componentPort, Users: []string{"alice", "bob"}, Components: f.examples["lua"],
	})
	f.check(err)
	f.prosody.CloseAfter(f)
	config := filepath.Join(t.TempDir(), "warren.conf")
	f.check(os.WriteFile(config, []byte(f.examples["ini"]), 0o600))
	f.warren = cluster.NewForTest(f, cluster.Options{Args: []string{"--config", config}})
	f.check(f.warren.Serve(ctx))
	return f
}

func (f *fixture) await(what string, done func() bool) {
	f.Helper()
	for !done() {
		time.Sleep(50 * time.Millisecond)
		if f.ctx.Err() != nil {
			f.Fatalf("timed out waiting until %s", what)
		}
	}
}

// get returns the body of a response, or "" if there is none.
func (f *fixture) get(url string) string {
	_, body, _ := httpcall.Do(f.ctx, http.DefaultClient, http.MethodGet, url, "") // ignore errors, because the caller retries
	return string(body)
}

// ctl retries a warrenctl command until it succeeds, and returns the output.
func (f *fixture) ctl(n *cluster.Node, args ...string) string {
	var out []byte
	f.await(args[0]+" succeeds", func() bool {
		var err error
		if out, err = exec.CommandContext(f.ctx, f.binary, append([]string{"ctl", "--data", n.Dir}, args...)...).CombinedOutput(); err != nil {
			f.Logf("%v\n%s", err, out)
		}
		return err == nil
	})
	return string(out)
}

// runExample runs the Python example and retries on timeout. The example hangs if the gateway moves to another node while the example runs.
func (f *fixture) runExample() {
	f.await("the example completes", func() bool {
		ctx, cancel := context.WithTimeout(f.ctx, 30*time.Second)
		defer cancel()
		out, err := exec.CommandContext(ctx, python, "-c", f.examples["python"]).CombinedOutput()
		if ctx.Err() == nil && (err != nil || !strings.Contains(string(out), "hello")) {
			f.Fatalf("%v\n%s", err, out)
		}
		return err == nil
	})
}

// gateway waits until exactly one node is connected to the XMPP server, and that node is not the excluded one. It returns the connected
// node.
func (f *fixture) gateway(excluded *cluster.Node) *cluster.Node {
	f.Helper()
	var connected []*cluster.Node
	began := time.Now()
	f.await("one gateway is connected", func() bool {
		connected = slices.DeleteFunc(slices.Clone(f.warren.Nodes), func(n *cluster.Node) bool {
			return !n.Running() || !strings.Contains(f.get("http://"+n.Metrics+"/metrics"), "\nwarren_xmpp_connected 1")
		})
		return len(connected) == 1 && connected[0] != excluded
	})
	f.Logf("%s is connected after %v", connected[0].Name, time.Since(began))
	return connected[0]
}

func (f *fixture) channel(n *cluster.Node) *amqp.Channel {
	conn, err := amqp.Dial("amqp://" + n.AMQP)
	f.check(err)
	f.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	f.check(err)
	f.check(ch.Confirm(false))
	return ch
}

// publish repeats a message until it is confirmed.
func (f *fixture) publish(ch *amqp.Channel, key, body string) {
	f.await("a publish is confirmed", func() bool {
		confirmation, err := ch.PublishWithDeferredConfirmWithContext(f.ctx, "News", key, false, false, amqp.Publishing{Body: []byte(body)})
		f.check(err)
		confirmed, err := confirmation.WaitContext(f.ctx)
		return confirmed && err == nil
	})
}

// client is a running client.py.
type client struct {
	f     *fixture
	in    *json.Encoder
	lines chan string
}

func (f *fixture) login(user string) *client {
	cmd := exec.CommandContext(f.ctx, python, "client.py", f.clientPort, user)
	in, err := cmd.StdinPipe()
	f.check(err)
	out, err := cmd.StdoutPipe()
	f.check(err)
	cmd.Stderr = cmd.Stdout
	f.check(cmd.Start())
	f.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	c := &client{f: f, in: json.NewEncoder(in), lines: make(chan string, 10_000)}
	go func() {
		defer close(c.lines)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.lines <- lines.Text()
		}
	}()
	c.expect("logged in")
	return c
}

// expect waits for a line that contains every "|"-separated part of pattern. While waiting, it periodically resends the optional request.
func (c *client) expect(pattern string, request ...string) {
	c.f.Helper()
	var skipped []string
	for repeat := time.After(0); ; {
		select {
		case <-repeat:
			if repeat = time.After(repeatEvery); len(request) > 0 {
				c.f.check(c.in.Encode(request))
			}
		case line, open := <-c.lines:
			if !open {
				c.f.Fatalf("the client has stopped or timed out while waiting for %q after:\n%s", pattern, strings.Join(skipped, "\n"))
			}
			if !slices.ContainsFunc(strings.Split(pattern, "|"), func(part string) bool { return !strings.Contains(line, part) }) {
				return
			}
			skipped = append(skipped, line)
		}
	}
}

func TestGateway(t *testing.T) {
	const news = `\4eews@` + domain
	f := start(t)
	first := f.gateway(nil)
	others := slices.DeleteFunc(slices.Clone(f.warren.Nodes), func(n *cluster.Node) bool { return n == first })
	ch := f.channel(others[0])

	t.Log("the example of the documentation")
	f.runExample()
	f.runExample() // the example must also work when the user is already subscribed

	t.Log("commands and discovery")
	admin, user := f.login("alice"), f.login("bob")
	user.expect("<forbidden|xmpp.allow_commands", "say", domain, "help")
	admin.expect("Declared "+news, "say", domain, "exchange.declare News -type topic")
	user.expect(`<item|jid="`+news, "items", domain)
	admin.expect("Bound", "say", domain, "bind News "+bob+" sport.#")

	t.Log("AMQP to XMPP")
	f.publish(ch, "sport.F1", "1 < 2 & é")
	user.expect(`from="` + news + `/sport.F1"|<body>1 &lt; 2 &amp; é<`)
	f.publish(ch, "sport", "\x00\xff")
	user.expect("<body>AP8=<|<base64")
	api := "http://guest:guest@" + others[1].HTTP + "/api/"
	f.await("the API lists the connection and its consumer", func() bool {
		return strings.Contains(f.get(api+"connections"), `"protocol":"XMPP"`) && strings.Contains(f.get(api+"consumers"), bob)
	})
	f.await("the CLI lists the connection", func() bool {
		return strings.Contains(f.ctl(others[1], "list_connections", "user", "protocol"), "guest\tXMPP")
	})
	f.await("the metrics count the connection", func() bool {
		return strings.Contains(f.get("http://"+f.gateway(nil).Metrics+"/metrics"), `warren_protocol_connections{protocol="xmpp"} 1`)
	})
	if shown := f.ctl(first, "environment") + f.ctl(first, "status") + f.get(api+"connections") + first.Log.Tail(1000); strings.Contains(shown, secret) || !strings.Contains(f.examples["ini"], secret) {
		t.Errorf("the secret is shown, or is not the one in the documentation:\n%s", shown)
	}

	t.Log("XMPP to AMQP")
	_, err := ch.QueueDeclare("inbox", true, false, false, false, nil)
	f.check(err)
	f.check(ch.QueueBind("inbox", "weather", "News", false, nil))
	user.expect("<received", "say", news+"/weather", "rain")
	if d, ok, err := ch.Get("inbox", true); !ok || string(d.Body) != "rain" || d.Headers["x-xmpp-from"] != bob+"/test" {
		t.Fatalf("got %+v, %v", d, err)
	}
	user.expect("<item-not-found", "say", "missing@"+domain, "x")

	t.Log("messages wait for a user who is offline")
	f.check(user.in.Encode([]string{"presence", "unavailable"}))
	inspect := func() amqp.Queue {
		q, err := ch.QueueDeclarePassive(bob, true, false, false, false, nil)
		f.check(err)
		return q
	}
	f.await("the consumer is gone", func() bool { return inspect().Consumers == 0 })
	f.publish(ch, "sport", "offline")
	f.await("the message is queued", func() bool { return inspect().Messages > 0 })
	user.expect("<body>offline<", "presence", "")

	t.Log("the gateway's node is drained")
	f.check(first.Drain(f.ctx))
	f.publish(ch, "sport", "after the drain")
	f.gateway(first)
	user.expect("<body>after the drain<")
	f.check(first.Revive(f.ctx))

	t.Log("the gateway's node is killed")
	second := f.gateway(nil)
	f.check(second.Kill())
	third := f.gateway(second)
	ch = f.channel(third)
	f.publish(ch, "sport", "after the kill")
	user.expect("<body>after the kill<")

	t.Log("Prosody restarts")
	f.check(f.prosody.Nodes[0].Kill())
	f.publish(ch, "sport", "during the restart")
	f.check(f.prosody.Start(f.ctx))
	user = f.login("bob")
	user.expect("<body>during the restart<")

	t.Log("the last binding takes the queue along")
	f.await("the queue is deleted", func() bool {
		f.check(user.in.Encode([]string{"presence", "unsubscribe", news}))
		return strings.Contains(f.get("http://guest:guest@"+third.HTTP+"/api/queues/%2F/"+bob), "Not Found")
	})
}
