package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/mqttclient"
)

// fleetVariable makes this program act as the devices of one node. Its value is an address and a count. Each node's devices have their
// own process, because a process may be limited to fewer open files than there are devices.
const fleetVariable = "WARREN_PROOF_FLEET"

// connectDevices connects all devices at once to three nodes that share one core, and then drops all their connections at once.
func connectDevices(ctx context.Context, r *run) error {
	var fleets sync.WaitGroup
	defer fleets.Wait()
	return withoutElections(ctx, r, []string{"GOMAXPROCS=1"}, func(ctx context.Context, w *cluster.Warren) error {
		for _, n := range w.Nodes {
			out, err := exec.CommandContext(ctx, "taskset", "-a", "-p", "-c", "0", strconv.Itoa(n.PID())).CombinedOutput()
			if err != nil {
				return fmt.Errorf("confine %s to one core: %w: %s", n.Name, err, out)
			}
		}
		online, disconnect := context.WithCancel(ctx)
		defer disconnect()
		each := r.size(30_000, 6000, 1000) / len(w.Nodes)
		devices := each * len(w.Nodes)
		err := whileDeclaring(ctx, r, w, fmt.Sprintf("%d connected on one core", devices), func() error {
			return sendAll(len(w.Nodes), 0, 0, func(i int) error { return startFleet(online, &fleets, w.Nodes[i].MQTT, each) })
		})
		if err != nil {
			return err
		}
		return whileDeclaring(ctx, r, w, "all disconnected and their wills published", func() error {
			disconnect()
			return awaitCleanup(ctx, w, devices)
		})
	})
}

// whileDeclaring runs one step of the devices phase while an AMQP client keeps declaring exchanges, and prints the step's measurements.
func whileDeclaring(ctx context.Context, r *run, w *cluster.Warren, outcome string, step func() error) error {
	return withChannel(ctx, w.Nodes[0].AMQP, time.Minute, func(ch *amqp.Channel) error {
		var slowest time.Duration
		used, err := measureCost(&w.Set, func() (err error) {
			result := make(chan error, 1)
			go func() { result <- step() }()
			slowest, err = declareUntil(ch, func() bool { return len(result) > 0 })
			return errors.Join(err, <-result)
		})
		if err != nil {
			return err
		}
		r.printf("devices: %s in %.1f s, using %.1f CPU s; the slowest AMQP declare took %v",
			outcome, used.elapsed.Seconds(), used.nodeCPU.Seconds(), slowest.Round(time.Millisecond))
		return nil
	})
}

// cleanupLimit is the time allowed for the cleanup after all clients have disconnected.
const cleanupLimit = 2 * time.Minute

// awaitCleanup waits until the cluster has recorded every device's disconnect, and has published and retained every will.
func awaitCleanup(ctx context.Context, w *cluster.Warren, devices int) error {
	return limited(ctx, cleanupLimit, func(ctx context.Context) error {
		if err := awaitMetric(ctx, w.Nodes[0], "warren_mqtt_sessions_disconnected", devices); err != nil {
			return err
		}
		if err := awaitMetric(ctx, w.Nodes[0], "warren_mqtt_pending_wills", 0); err != nil {
			return err
		}
		return awaitMetric(ctx, w.Nodes[0], "warren_mqtt_retained_messages", devices)
	})
}

// awaitMetric polls a node until one of its metrics has the wanted value.
func awaitMetric(ctx context.Context, n *cluster.Node, family string, want int) error {
	for {
		got, err := metricSum(ctx, n, family)
		if err != nil {
			return fmt.Errorf("wait for %s to reach %d: %w", family, want, err)
		}
		if int(got) == want {
			return nil
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%s is %.0f, want %d: %w", family, got, want, ctx.Err())
		}
	}
}

// declareUntil declares ten exchanges per second, and returns the longest time that one took. New queues would make the cluster
// rebalance its leaders, and each transfer would count as an election.
func declareUntil(ch *amqp.Channel, done func() bool) (slowest time.Duration, err error) {
	for tick := time.Tick(100 * time.Millisecond); !done(); <-tick {
		began := time.Now()
		if err := ch.ExchangeDeclare(fmt.Sprint("probe-", began.UnixNano()), "direct", true, false, false, false, nil); err != nil {
			return 0, fmt.Errorf("declare an exchange during the storm: %w", err)
		}
		slowest = max(slowest, time.Since(began))
	}
	return slowest, nil
}

// startFleet starts a process that runs until ctx ends, and waits until all its devices are connected.
func startFleet(ctx context.Context, fleets *sync.WaitGroup, addr string, count int) error {
	cmd := exec.CommandContext(ctx, os.Args[0])
	if cores := runtime.NumCPU(); cores > 1 { // leave core 0 to the nodes
		cmd = exec.CommandContext(ctx, "taskset", "-c", fmt.Sprint("1-", cores-1), os.Args[0])
	}
	cmd.Env, cmd.Stderr = append(os.Environ(), fmt.Sprintf("%s=%s %d", fleetVariable, addr, count)), os.Stderr
	if _, err := cmd.StdinPipe(); err != nil { // the fleet exits when this pipe closes, even if the proof is killed
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer fleets.Go(func() { cmd.Wait() })
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		return fmt.Errorf("the devices of %s did not all connect: %w", addr, err)
	}
	return nil
}

// runFleet is the main function of a process that startFleet has started.
func runFleet(ctx context.Context, spec string, out io.Writer) error {
	var addr string
	var count int
	if _, err := fmt.Sscan(spec, &addr, &count); err != nil {
		return fmt.Errorf("%s: %w", fleetVariable, err)
	}
	devices := newDeviceDialer()
	if err := sendAll(count, 0, 0, func(i int) error { return devices.connect(ctx, addr, i) }); err != nil {
		return err
	}
	fmt.Fprintln(out, "connected")
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// deviceDialer limits how many devices are between their dial and their CONNECT. Without it, this process would open thousands of sockets
// before it wrote to the first, and the node would close them as idle.
type deviceDialer chan struct{}

func newDeviceDialer() deviceDialer { return make(deviceDialer, 200) }

// connect opens a persistent session with a retained will. It does not retry. The connection stays open until ctx ends.
func (d deviceDialer) connect(ctx context.Context, addr string, i int) error {
	conn, err := d.sendConnect(ctx, addr, fmt.Sprint(addr, "-", i))
	if err != nil {
		return err
	}
	connack, err := mqttclient.New(conn, packet.V5).Next()
	if err == nil && (len(connack.Reasons) != 1 || connack.Reasons[0].Failed()) {
		return fmt.Errorf("refused with %v", connack)
	}
	return err
}

func (d deviceDialer) sendConnect(ctx context.Context, addr, clientID string) (net.Conn, error) {
	d <- struct{}{}
	defer func() { <-d }()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	closeWhenDone(ctx, conn)
	connect := mqttclient.Persistent(clientID)
	connect.Version, connect.Will = packet.V5, &packet.Will{Topic: "status/" + clientID, Payload: []byte("offline"), QoS: 1, Retain: true}
	_, err = conn.Write(connect.Append(nil))
	return conn, err
}
