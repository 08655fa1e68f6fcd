//go:build system

package promises

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// The released build writes two sets of test data: one that ends up in Raft snapshots, and one in later log entries. The released and
// current builds then each open a copy of the directory. Both must find the test data, and the current build must find everything that the
// release finds.
func TestReleasedDataDirectoryOpens(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		for _, ending := range []string{"clean stop", "kill -9"} {
			t.Run(ending, func(t *testing.T) {
				ctx := within(t, testPatience)
				w := newCluster(t, released, featureCluster(t, 1, 2, released.level))
				n := w.Nodes[0]
				writeDirectory(ctx, t, w, released)
				if ending == "clean stop" {
					check(t, w.Stop(ctx))
				}
				check(t, w.Kill())
				if released.level >= level.Fourth {
					requireSegmentFormat(t, n, released.segmentFormat)
					if ending == "kill -9" {
						requireCommands(t, n, released.release)
					}
				}
				saved := filepath.Join(w.Dir, "saved")
				copyDirectory(t, n.Dir, saved)
				want := readDirectory(ctx, t, w, released)

				check(t, os.RemoveAll(n.Dir))
				check(t, os.Rename(saved, n.Dir))
				n.Become(current.binary)
				got := readDirectory(ctx, t, w, released)
				compareContents(t, want, got)
			})
		}
	})
}

func copyDirectory(t *testing.T, from, to string) {
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("copy %s: %v: %s", from, err, out)
	}
}

func compareContents(t *testing.T, want, got map[string]any) {
	t.Helper()
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if !contains(got[key], want[key]) {
			t.Errorf("%s differs:\ncurrent  %s\nreleased %s", key, encode(t, got[key]), encode(t, want[key]))
		}
	}
}

const inSnapshot, inLog fixture = "snapshot", "log"

// writeDirectory fills a data directory using the released build, and leaves the node running.
func writeDirectory(ctx context.Context, t *testing.T, w *cluster.Warren, released build) {
	n := w.Nodes[0]
	check(t, w.Serve(ctx))
	inSnapshot.write(t, n)
	if released.level >= level.Third {
		inSnapshot.features(t, n, released.level).write(released)
	}
	// Write over 4 MiB of metadata to trigger a snapshot of the meta group. Queue groups take their snapshots when the node stops.
	for i := range 18 {
		call(t, n, "PUT", "/global-parameters/padding", fmt.Sprintf(`{"value":"%d%s"}`, i, strings.Repeat("x", 256<<10)))
	}
	call(t, n, "DELETE", "/global-parameters/padding", "")
	eventually(t, func() error { return hasSnapshot(filepath.Join(n.Dir, "meta")) })
	check(t, w.Stop(ctx))
	check(t, hasSnapshot(filepath.Join(n.Dir, "groups")))

	check(t, w.Serve(ctx))
	if released.level >= level.Third {
		inLog.features(t, n, released.level).write(released)
	}
	c := inLog.write(t, n)
	c.publish("", inSnapshot.name("quorum"), message(5))
	c.publish("", inSnapshot.name("stream"), message(5))
	c.publish(inLog.name("delayed"), "due", amqp.Publishing{Headers: amqp.Table{"x-delay": int32(1500)}, Body: []byte("soon")})
}

func hasSnapshot(dir string) error {
	err := fmt.Errorf("no snapshot in %s", dir)
	walkErr := filepath.WalkDir(dir, func(path string, d fs.DirEntry, e error) error {
		if e == nil && d.Name() == "state.bin" && !strings.HasSuffix(filepath.Dir(path), ".tmp") {
			err = nil
		}
		return e
	})
	if walkErr != nil {
		return walkErr
	}
	return err
}

// readDirectory starts the node, reads and verifies its data, and kills the node.
func readDirectory(ctx context.Context, t *testing.T, w *cluster.Warren, released build) map[string]any {
	n := w.Nodes[0]
	check(t, w.Serve(ctx))
	found := readDefinitions(t, n)
	for _, f := range []fixture{inSnapshot, inLog} {
		f.verifyLogin(t, n)
		f.readMessages(t, n, found)
		if released.level >= level.Third {
			f.features(t, n, released.level).verify()
		}
	}
	if d := connect(t, n).get(inLog.name("due")); string(d.Body) != "soon" {
		t.Errorf("the delayed message that became due is %q, want soon", d.Body)
	}
	check(t, w.Kill())
	return found
}

func readDefinitions(t *testing.T, n *cluster.Node) map[string]any {
	found := make(map[string]any)
	for _, path := range []string{"/vhost-limits", "/user-limits", "/operator-policies", "/cluster-name"} {
		found[path] = call(t, n, "GET", path, "")
		for _, limit := range list(found[path]) {
			delete(object(limit), "usage") // usage is sampled periodically, so it varies between runs
		}
	}
	for kind, value := range call(t, n, "GET", "/definitions", "").(map[string]any) {
		if objects, isList := value.([]any); isList { // skip non-list fields, which hold version numbers
			// Ignore the objects that a federation link creates on its upstream. The link replaces them at every start.
			found[kind] = slices.DeleteFunc(objects, func(o any) bool { return strings.Contains(encode(t, o), `"federation: `) })
		}
	}
	return found
}

func (f fixture) verifyLogin(t *testing.T, n *cluster.Node) {
	conn, err := amqp.Dial(fmt.Sprintf("amqp://%s:secret@%s/%s", f.name("user"), n.AMQP, f.name("vhost")))
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	_, _, err = ch.Get("inner", true)
	check(t, err)
	if _, err := ch.QueueDeclare("forbidden", true, false, false, false, nil); err == nil {
		t.Errorf("%s may declare a queue outside its permissions", f.name("user"))
	}
}

// readMessages checks the message bodies and their order. It adds all message properties to the `found` map.
func (f fixture) readMessages(t *testing.T, n *cluster.Node, found map[string]any) {
	c := connect(t, n)
	expect := func(queue, want string, got []amqp.Delivery) {
		t.Helper()
		if bodies(got) != want {
			t.Errorf("queue %s has messages %q, want %q", f.name(queue), bodies(got), want)
		}
		var all []any
		for _, d := range got {
			d.Acknowledger, d.ConsumerTag = nil, ""
			all = append(all, fmt.Sprintf("%#v", d))
		}
		found["queue "+f.name(queue)] = all
	}
	quorum, stream := "1 2 3 4", "0 1 2 3 4"
	if f == inSnapshot {
		quorum, stream = quorum+" 5", stream+" 5"
	}
	for _, q := range [][2]string{{"classic", "1 2 3 4"}, {"quorum", quorum}} {
		got := c.drain(f.name(q[0]))
		expect(q[0], q[1], got)
		if len(got) > 1 && !(got[0].Redelivered && got[1].Redelivered) {
			t.Errorf("queue %s lost the redelivered flag of a requeued or unacknowledged message", f.name(q[0]))
		}
	}
	expect("priority", "3 4 0 1 2", c.drain(f.name("priority")))
	expect("rejecting", "1 2 3 4", c.drain(f.name("rejecting")))
	expect("dead", "0", c.drain(f.name("dead")))
	expect("purged", "", c.drain(f.name("purged")))
	if got := c.drain(f.name("large")); len(got) != 1 || !bytes.Equal(got[0].Body, largeBody) {
		t.Errorf("queue %s does not have exactly its large message", f.name("large"))
	}

	// The policy, the bindings, the exchange history and the stream offsets still take effect.
	c.publish("", f.name("limited"), text("new"))
	expect("limited", "3 4 new", c.drain(f.name("limited")))
	c.publish(f.name("topic"), "a.b", text("alternate"))
	c.publish(f.name("topic"), "b", text("unroutable"))
	c.publish(f.name("headers"), "", amqp.Publishing{Headers: amqp.Table{"color": "red"}, Body: []byte("headers")})
	c.publish(f.name("hash"), "any", text("hash"))
	expect("routed", "alternate headers hash", c.drain(f.name("routed")))
	check(t, c.QueueBind(f.name("purged"), "", f.name("history"), false, nil))
	expect("history", "1 2", []amqp.Delivery{c.get(f.name("purged")), c.get(f.name("purged"))})
	c.publish("", f.name("stream"), text("new"))
	expect("stream", stream+" new", c.readStream(f.name("stream"), 0, "new"))
	expect("stream from offset 3", stream[6:]+" new", c.readStream(f.name("stream"), 3, "new"))

	if delayed := encode(t, call(t, n, "GET", "/warren/exchanges/%2F/"+f.name("delayed")+"/messages", "")); !strings.Contains(delayed, `"tomorrow"`) {
		t.Errorf("exchange %s lost its delayed message: %s", f.name("delayed"), delayed)
	}
}

// readStream reads a stream from an offset until it reaches the message with the given body.
func (c client) readStream(queue string, offset int64, last string) (all []amqp.Delivery) {
	ch, err := c.conn.Channel()
	check(c.t, err)
	defer ch.Close()
	check(c.t, ch.Qos(100, 0, false))
	deliveries, err := ch.ConsumeWithContext(within(c.t, patience), queue, "", false, false, false, false, amqp.Table{"x-stream-offset": offset})
	check(c.t, err)
	for d := range deliveries {
		if want := offset + int64(len(all)); d.Headers["x-stream-offset"] != want {
			c.t.Errorf("stream %s delivered offset %v, want %d", queue, d.Headers["x-stream-offset"], want)
		}
		if all = append(all, d); string(d.Body) == last {
			break
		}
	}
	return all
}

// contains compares two JSON values. It allows objects in got to have fields that want lacks.
func contains(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for key, field := range want {
			ok = ok && contains(object[key], field)
		}
		return ok
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, contains)
	default:
		return got == want
	}
}

func encode(t *testing.T, value any) string {
	b, err := json.Marshal(value)
	check(t, err)
	return string(b)
}
