package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/testkit"
	"github.com/warrenmq/warren/internal/wait"
)

// socketNode runs a member on 127.0.0.1.
func socketNode(tb testing.TB, name string, digit byte, seeds ...string) (m *Membership, stop func()) {
	tb.Helper()
	m, err := New(Config{
		Name: name, Incarnation: incarnation(digit), Epoch: 1,
		BindAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:1", Seeds: seeds, Key: testKey,
		Logger: slog.New(slog.DiscardHandler), streamTimeout: 5 * time.Minute,
	})
	if err != nil {
		tb.Fatal(err)
	}
	stop = run(tb, m)
	<-m.Started()
	return m, stop
}

// await waits until m's members satisfy cond. It calls cond after every membership change.
func await(tb testing.TB, m *Membership, what string, cond func(alive map[string]Member) bool) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), 5*time.Minute)
	defer cancel()
	changed := make(chan struct{}, 1)
	defer m.Watch(func(Event) { wait.Signal(changed) })()
	for {
		alive := make(map[string]Member)
		for _, member := range m.Members() {
			if member.Alive {
				alive[member.Name] = member
			}
		}
		if cond(alive) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			tb.Fatalf("%s: never; members are %+v", what, m.Members())
		}
	}
}

// socketTrio starts three members that know each other.
func socketTrio(tb testing.TB) (nodes []*Membership, stops []func()) {
	first, stop := socketNode(tb, "alpha", 'a')
	nodes, stops = []*Membership{first}, []func(){stop}
	seed := first.table.me().GossipAddr
	for i, name := range []string{"beta", "gamma"} {
		m, stop := socketNode(tb, name, byte('b'+i), seed)
		nodes, stops = append(nodes, m), append(stops, stop)
	}
	for _, m := range nodes {
		await(tb, m, "three members", func(alive map[string]Member) bool { return len(alive) == 3 })
	}
	return nodes, stops
}

func TestRealSockets(t *testing.T) {
	nodes, stops := socketTrio(t)
	stops[2]()
	await(t, nodes[0], "a farewell", func(alive map[string]Member) bool { return len(alive) == 2 })

	// Simulate a process restart with a new port and the next epoch.
	again := nodes[2].cfg
	again.Epoch = 2
	m, err := New(again)
	if err != nil {
		t.Fatal(err)
	}
	stop := run(t, m)
	for _, n := range nodes[:2] {
		await(t, n, "the second start", func(alive map[string]Member) bool { return alive["gamma"].Epoch == 2 })
	}
	stop()
}

func TestProbeListsMembersWithoutJoining(t *testing.T) {
	a, _ := socketNode(t, "a", '1')
	b, _ := socketNode(t, "b", '2')
	at := a.table.me().GossipAddr
	if s, err := b.Probe(t.Context(), at); err != nil || s.Name != "a" || s.Seed != at || len(s.Members) != 1 {
		t.Errorf("Probe(%s) = %+v, %v; want a alone", at, s, err)
	}
	if len(a.Members()) != 1 || len(b.Members()) != 1 {
		t.Errorf("after a probe the members are %+v and %+v", a.Members(), b.Members())
	}
	for _, key := range [][]byte{nil, make([]byte, 32)} {
		c, err := New(Config{
			Name: "c", Incarnation: incarnation('3'), Epoch: 1, BindAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:1", Key: key,
			streamTimeout: 5 * time.Minute,
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Probe(t.Context(), at); !errors.Is(err, errOtherSecret) {
			t.Errorf("Probe with key %x: %v, want %v", key, err, errOtherSecret)
		}
	}
}

func TestBusyPortIsReportedInOneLine(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	cfg := validConfig()
	cfg.BindAddr = ln.Addr().String()
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	err = m.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "address already in use") || strings.Contains(err.Error(), "\n") {
		t.Fatalf("Run on a busy port: %v", err)
	}
	t.Log(err)
}

// A peer that accepts a connection and stays silent must not delay shutdown. A node that waited for the exchange to time out could never
// stop within streamTimeout of its start. A slow machine may not manage that either, so the test repeats until one node does.
func TestUnresponsiveSeedNodeDoesNotDelayShutdown(t *testing.T) {
	for giveUp := time.Now().Add(2 * time.Minute); ; {
		took := runWithSilentSeed(t)
		if took < streamTimeout {
			return
		}
		if time.Now().After(giveUp) {
			t.Fatalf("every node waited for the silent seed; the last one ran for %v", took)
		}
	}
}

// runWithSilentSeed starts a node, stops it as soon as it has connected to its seed, and returns how long it ran.
func runWithSilentSeed(t *testing.T) time.Duration {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	started := time.Now()
	_, stop := socketNode(t, "alpha", 'a', ln.Addr().String())
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stop()
	return time.Since(started)
}

// BenchmarkIdle measures the total CPU usage of three idle members. Run it with -benchtime=1x, because an iteration
// takes 15 s.
func BenchmarkIdle(b *testing.B) {
	socketTrio(b)
	for b.Loop() {
		const window = 15 * time.Second
		from := testkit.CPUTime(b)
		<-time.After(window)
		used := testkit.CPUTime(b) - from
		b.ReportMetric(100*float64(used)/float64(window)/3, "%core/member")
	}
}

func TestAnIPv4AddressOpensNoIPv6Socket(t *testing.T) {
	ln, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Skipf("this machine has no IPv6 on loopback: %v", err)
	}
	ln.Close()
	for host, wantIPv6 := range map[string]bool{"0.0.0.0": false, "": true, "::": true} {
		m, err := New(Config{
			Name: "alpha", Incarnation: incarnation('a'), Epoch: 1, Key: testKey, Logger: slog.New(slog.DiscardHandler),
			BindAddr: net.JoinHostPort(host, "0"), AdvertiseAddr: "127.0.0.1", PeerAddr: "127.0.0.1:1",
		})
		if err != nil {
			t.Fatal(err)
		}
		stop := run(t, m)
		<-m.Started()
		_, port, _ := net.SplitHostPort(m.table.me().GossipAddr)
		for ip, want := range map[string]bool{"127.0.0.1": true, "::1": wantIPv6} {
			addr := net.JoinHostPort(ip, port)
			stream, tcpErr := net.Listen("tcp", addr)
			if tcpErr == nil {
				stream.Close()
			}
			packets, udpErr := net.ListenPacket("udp", addr)
			if udpErr == nil {
				packets.Close()
			}
			if errors.Is(tcpErr, syscall.EADDRINUSE) != want || errors.Is(udpErr, syscall.EADDRINUSE) != want {
				t.Errorf("with gossip on %q, %s should be in use: %v; TCP: %v; UDP: %v", host, addr, want, tcpErr, udpErr)
			}
		}
		stop()
	}
}

func TestAnIPv4AddressCannotAdvertiseIPv6(t *testing.T) {
	m, err := New(Config{
		Name: "alpha", Incarnation: incarnation('a'), Epoch: 1, Key: testKey, Logger: slog.New(slog.DiscardHandler),
		BindAddr: "0.0.0.0:0", AdvertiseAddr: "[::1]", PeerAddr: "127.0.0.1:1",
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.listen(t.Context(), t.Context(), nil); err == nil || !strings.Contains(err.Error(), "accepts only IPv4") {
		t.Errorf("the error is %v", err)
	}
}

func TestAnEmptyPacketIsSkipped(t *testing.T) {
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, text := range []string{"", "x"} {
		if _, err := udp.WriteTo([]byte(text), udp.LocalAddr()); err != nil {
			t.Fatal(err)
		}
	}
	if packet, err := (&socketPair{udp: udp}).readPacket(make([]byte, maxPacketBytes)); err != nil || string(packet.Buf) != "x" {
		t.Errorf("read %+v, %v", packet, err)
	}
}
