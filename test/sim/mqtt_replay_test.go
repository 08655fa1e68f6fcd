//go:build system

package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestRetainedReplayIsExactlyOnceWhenNodesFail(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		publisher := connectMQTT(t, c, 0, mc.Clean("publisher"), "CONNACK")
		var want []string
		for i := range 150 {
			name := fmt.Sprintf("%03d", i)
			want = append(want, name)
			publisher.exchange(&packet.Publish{ID: 1, QoS: 2, Retain: true, Topic: []byte(name), Payload: []byte(name)}, "PUBREC #1 0x10")
			publisher.exchange(mc.Ack(packet.PUBREL, 1), "PUBCOMP #1")
		}
		publisher.Close()
		d, packets := c.startDevice(ctx, "subscriber", 1, ""), 0
		time.Sleep(time.Second)
		d.locked(func() {
			d.step = func(at *Machine, _ mc.Packet) (lost bool) {
				packets++
				if packets%47 != 0 {
					return false
				}
				at.Kill()
				at.Start()
				c.AwaitReady(time.Minute)
				return true
			}
			d.client.Send(mc.Subscribe("#", 2))
		})
		c.Await(10*time.Minute, "the replay completes", func() bool {
			got, idle := d.state()
			return idle && len(got) >= len(want)
		})
		time.Sleep(30 * time.Second)
		if got, _ := d.state(); !slices.Equal(got, want) {
			t.Errorf("the subscriber has %v", got)
		}
	}, withMQTT)
}

// A publisher on another node sends increasing values without waiting for acknowledgements, so the store is ahead of the live messages.
func TestRetainedValuesNeverGoBackwards(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		publisher := connectMQTT(t, c, 0, mc.Clean("publisher"), "CONNACK")
		defer publisher.Close()
		publisher.exchange(&packet.Publish{ID: 1, QoS: 1, Retain: true, Topic: []byte("t"), Payload: []byte("0")}, "PUBACK #1 0x10")
		c.running.Go(func() {
			for i := 1; ctx.Err() == nil; i++ {
				err := publisher.Send(&packet.Publish{Retain: true, Topic: []byte("t"), Payload: []byte(strconv.Itoa(i))})
				if err != nil {
					return // the subscribers then time out
				}
				time.Sleep(300 * time.Microsecond)
			}
		})
		for round := range 24 {
			connect := mc.Clean("subscriber")
			if round%4 >= 2 {
				connect = mc.Persistent(fmt.Sprint("subscriber", round))
			}
			s := connectMQTT(t, c, round%3, connect, "CONNACK")
			s.exchange(mc.Subscribe("t", packet.Options(round%2)), fmt.Sprintf("SUBACK #1 0x%02X", round%2))
			for last, sinceRetained := 0, 0; sinceRetained < 20; {
				p, err := s.Next()
				if err != nil {
					t.Fatal(err)
				}
				value, err := strconv.Atoi(string(p.Payload))
				if err != nil || value < last {
					t.Fatalf("round %d: got %v after %d", round, p, last)
				}
				last = value
				if p.Retain || sinceRetained > 0 {
					sinceRetained++
				}
			}
			s.Close()
		}
	}, withMQTT)
}
