//go:build system && long

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/docs"
)

// A backlog and another program's file fill a node's disk to the last block, and the node is killed and restarted. The operator then
// follows the manual, while a client publishes to another queue.
func TestFullDiskProcedure(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			w := NewForTest(t, Options{Size: size, Args: []string{"--groups-per-node", "1"}})
			first, full := w.Nodes[0], w.Nodes[size-1]
			mountSmallDisk(t, w, full)
			must(t, w.Serve(ctx))

			ch := openChannel(t, first)
			must(t, ch.Confirm(false))
			for _, queue := range []string{"backlog", "orders"} {
				_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
				must(t, err)
			}
			orders := 0
			order := func() error {
				orders++
				return publishConfirmed(ctx, ch, "orders", []byte(strconv.Itoa(orders)))
			}
			addBacklog := func(mebibytes int) {
				for range mebibytes {
					must(t, errors.Join(publishConfirmed(ctx, ch, "backlog", make([]byte, 1<<20)), order())) // every segment keeps some orders
				}
			}
			addBacklog(260)
			fillDisk(t, full.Dir)
			if size > 1 {
				addBacklog(120) // the full node falls behind
			}
			must(t, full.Kill())
			fillDisk(t, full.Dir)
			must(t, errors.Join(full.Start(), full.AwaitReady(ctx)))

			ch = openChannel(t, first)
			must(t, ch.Confirm(false))
			stop, stopped := make(chan struct{}), make(chan error, 1)
			go func() { stopped <- repeatUntil(stop, order) }()
			followFullDiskProcedure(ctx, t, w)
			close(stop)
			must(t, <-stopped)

			if size > 1 { // the recovered node must now be part of every majority
				must(t, errors.Join(w.AwaitWhole(ctx), w.Nodes[1].Kill()))
			}
			must(t, order())
			deliveries, err := openChannel(t, full).ConsumeWithContext(ctx, "orders", "", true, false, false, false, nil)
			must(t, err)
			for want := 1; want <= orders; want++ {
				if d := <-deliveries; string(d.Body) != strconv.Itoa(want) {
					t.Fatalf("received order %q, want %d of %d", d.Body, want, orders)
				}
			}
		})
	}
}

// followFullDiskProcedure runs the manual's commands against the first node.
func followFullDiskProcedure(ctx context.Context, t *testing.T, w *Warren) {
	page, err := os.ReadFile("../../docs/operate/troubleshooting.md")
	must(t, err)
	script := `warrenctl() { "$0" ctl --data "$DATA" "$@"; }` + "\n"
	for _, block := range docs.Blocks(string(page)) {
		if block.ShownBy == "TestFullDiskProcedure" {
			script += block.Text
		}
	}
	for exec.CommandContext(ctx, w.binary, "ctl", "--data", w.Nodes[0].Dir, "check_alarms").Run() == nil { // the operator starts at the alarm
		time.Sleep(10 * pollEvery)
	}
	shell := exec.CommandContext(ctx, "sh", "-c", script, w.binary)
	shell.Env = append(os.Environ(), "DATA="+w.Nodes[0].Dir)
	began := time.Now()
	out, err := shell.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "backlog") {
		t.Fatalf("%v:\n%s", err, out)
	}
	t.Logf("the procedure took %v:\n%s", time.Since(began), out)
}

// mountSmallDisk puts a node's data directory on a tmpfs of 640 MiB.
func mountSmallDisk(t *testing.T, w *Warren, n *Node) {
	err := syscall.Mount("tmpfs", n.Dir, "tmpfs", 0, "size=640m,mode=700")
	if errors.Is(err, syscall.EPERM) {
		t.Skip("mounting a small disk needs root")
	}
	must(t, err)
	t.Cleanup(func() {
		if err := errors.Join(w.Kill(), syscall.Unmount(n.Dir, syscall.MNT_DETACH)); err != nil {
			t.Error(err)
		}
	})
}

// fillDisk takes all free space of a directory's file system.
func fillDisk(t *testing.T, dir string) {
	f, err := os.OpenFile(filepath.Join(dir, "other"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(zeros)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	must(t, f.Close())
}

func publishConfirmed(ctx context.Context, ch *amqp.Channel, queue string, body []byte) error {
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: body})
	if err != nil {
		return err
	}
	if ok, err := confirm.WaitContext(ctx); !ok {
		return errors.Join(fmt.Errorf("a message for %s was not confirmed", queue), err)
	}
	return nil
}

func repeatUntil(stop <-chan struct{}, step func() error) error {
	for tick := time.Tick(20 * time.Millisecond); ; {
		select {
		case <-stop:
			return nil
		case <-tick:
		}
		if err := step(); err != nil {
			return err
		}
	}
}
