//go:build system

package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// set replaces the shovel's entire definition.
func (c shovelScript) set(keys string) {
	c.change(c.up(), "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"reconnect-delay":1,`+keys+`}}`)
}

// appendToStream declares "src" as a stream queue and publishes the numbers in [first, last].
func (c shovelScript) appendToStream(first, last int) {
	p := c.Connect("publisher", c.up())
	defer p.Abort()
	p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "src", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
	p.PublishTo("src", numbers(first, last)...)
	p.AwaitConfirms(20 * time.Second)
}

func (c shovelScript) whilePaused(do func()) {
	c.t.Helper()
	c.change(c.up(), "PUT", "/api/shovels/vhost/%2F/s/pause", "")
	c.awaitState("paused", "")
	time.Sleep(100 * time.Millisecond)
	do()
	c.change(c.up(), "PUT", "/api/shovels/vhost/%2F/s/resume", "")
	c.awaitState("running", "")
}

func TestShovelRemembersItsSourceStreamOffset(t *testing.T) {
	for name, source := range map[string]string{
		"amqp091": `"src-queue":"src"`, "amqp10": `"src-protocol":"amqp10","src-address":"/queues/src"`, "local": `"src-protocol":"local","src-queue":"src"`,
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, cluster *Cluster) {
				c, keys := shovelScript{cluster, t}, source+`,"src-uri":"amqp://","dest-uri":"amqp://","dest-queue":"dst"`
				c.appendToStream(1, 3)
				c.set(keys)
				c.awaitState("running", "")
				c.whilePaused(func() { c.appendToStream(4, 6) }) // before the shovel has moved any message
				c.wantQueue("dst", numbers(4, 6))
				c.whilePaused(func() {
					c.appendToStream(7, 9)
					c.set(keys + `,"src-prefetch-count":2`)
				})
				c.wantQueue("dst", numbers(7, 9))

				for _, length := range []int{12, 2} {
					c.whilePaused(func() {
						c.change(c.up(), "DELETE", "/api/queues/%2F/src", "")
						c.appendToStream(1, length)
					})
					c.wantQueue("dst", numbers(1, length))
				}

				time.Sleep(time.Second) // wait for the shovel's periodic offset checkpoint
				before := c.awaitState("running", "")
				c.Machines[c.owner(before)].Kill()
				c.appendToStream(3, 5)
				c.await(c.up(), "a move", func(s shovelStatus) bool { return s.Node != before.Node && s.Forwarded >= 3 })
				c.wantQueue("dst", numbers(3, 5))

				c.whilePaused(func() {
					c.change(c.up(), "DELETE", "/api/queues/%2F/src", "")
					c.fill(1, 3, 0)
				})
				c.wantQueue("dst", numbers(1, 3))
			})
		})
	}
}

func TestShovelContinuesAfterAForcedBoot(t *testing.T) {
	for name, source := range map[string]string{
		"amqp091": `"src-queue":"src"`, "amqp10": `"src-protocol":"amqp10","src-address":"/queues/src"`, "local": `"src-protocol":"local","src-queue":"src"`,
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, cluster *Cluster) {
				c, survivor := shovelScript{cluster, t}, cluster.Machines[0]
				c.appendToStream(1, 3)
				c.set(source + `,"src-consumer-args":{"x-stream-offset":"first"},"src-uri":"amqp://","dest-uri":"amqp://","dest-queue":"dst"`)
				c.awaitState("running", "")
				c.wantQueue("dst", numbers(1, 3))
				time.Sleep(5 * time.Second) // the shovel saves its offset
				c.Machines[1].Crash()
				c.Machines[2].Crash()
				time.Sleep(30 * time.Second)
				process := survivor.running()
				process.exitExpected.Store(true)
				if err := survivor.Node().StandAlone(t.Context()); err != nil {
					t.Fatal(err)
				}
				<-process.ended
				survivor.Start()
				awaitReadiness(t, survivor)
				time.Sleep(time.Minute)
				c.appendToStream(4, 5)
				c.wantQueue("dst", numbers(4, 5))
			})
		})
	}
}

func TestStreamShovelWaitsForItsDestinationAndStopsAtItsMessageLimit(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c := shovelScript{cluster, t}
		c.appendToStream(1, 1)
		time.Sleep(7 * time.Second)
		c.define(`"dest-predeclared":true`)
		c.awaitState("terminated", "NOT_FOUND")
		c.appendToStream(2, 60)
		c.change(c.up(), "PUT", "/api/queues/%2F/dst", `{"durable":true}`)
		c.awaitState("running", "")
		c.wantQueue("dst", numbers(2, 60))

		const replay = `"src-consumer-args":{"x-stream-offset":"first"}`
		for range 2 { // both rounds start at the first message, because deleting a shovel deletes its offset
			c.change(c.up(), "DELETE", "/api/parameters/shovel/%2F/s", "")
			c.define(replay)
			c.awaitState("running", "")
			c.wantQueue("dst", numbers(1, 60))
		}

		const counted = `"src-consumer-args":{"x-stream-offset":0},"src-delete-after":"queue-length"`
		c.define(counted + `,"max-message-rate":5`)
		time.Sleep(time.Second)
		c.whilePaused(func() { c.define(counted + `,"max-message-rate":20`) })
		c.awaitState("", "")
		c.wantQueue("dst", numbers(1, 60))
	})
}

func TestShovelSkipsNothingOfASourceWhoseDiskGoesBack(t *testing.T) {
	for name, c := range map[string]struct {
		source string
		added  []string // after the revert
	}{
		"amqp091, the same body at the checkpoint": {`"src-queue":"src"`, []string{"a", "b", "5", "c"}},
		"a consumer name, the same body":           {`"src-queue":"src","src-consumer-name":"named"`, []string{"a", "b", "5", "c"}},
		"amqp10, a consumer name, the same body":   {`"src-protocol":"amqp10","src-address":"/queues/src","src-consumer-name":"named"`, []string{"a", "b", "5"}},
		"amqp10, shorter":                          {`"src-protocol":"amqp10","src-address":"/queues/src"`, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				source, target, m := shovelScript{p.east.Cluster, p.T}, shovelScript{p.west.Cluster, p.T}, p.east.Machines[0]
				source.appendToStream(1, 2)
				snapshot := m.copyDisk()
				source.appendToStream(3, 5)
				target.set(c.source + `,"src-uri":"amqp://guest:guest@` + m.host + amqpPort +
					`","src-consumer-args":{"x-stream-offset":"first"},"dest-uri":"amqp://","dest-queue":"dst"`)
				target.awaitState("running", "")
				target.wantQueue("dst", numbers(1, 5))
				target.whilePaused(func() {
					m.Kill()
					m.replaceDisk(snapshot)
					time.Sleep(time.Minute)
					p.check(p.awaitWhole())
					s := p.east.client()
					s.PublishTo("src", c.added...)
					s.AwaitConfirms(10 * time.Second)
				})
				time.Sleep(10 * time.Second)
				target.wantQueue("dst", append(numbers(1, 2), c.added...))
				if report := p.expectStatus(p.west, "GET", "/api/warren/stuck", nil, 200); !strings.Contains(report, "shovel_source_went_back") {
					p.Errorf("doctor reports %s", report)
				}
			})
		})
	}
}

// The shovel runs in another cluster, and has forwarded messages that the survivor was cut off from.
func TestShovelRepeatsNothingThatASurvivorHasKept(t *testing.T) {
	for name, c := range map[string]struct {
		source      string
		boot, early bool // early: the new messages arrive before the shovel connects
	}{
		"forced boot":                    {`"src-queue":"src"`, true, false},
		"forced boot, amqp10":            {`"src-protocol":"amqp10","src-address":"/queues/src"`, true, true},
		"recover_queues":                 {`"src-queue":"src"`, false, true},
		"recover_queues, an idle stream": {`"src-queue":"src"`, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			withRegions(t, 1, func(p pairTest) {
				east := p.east.Cluster
				source, target := shovelScript{east, p.T}, shovelScript{p.west.Cluster, p.T}
				readFrom := func(m *Machine) {
					target.set(c.source + `,"src-uri":"amqp://guest:guest@` + m.host + amqpPort +
						`","src-consumer-args":{"x-stream-offset":"first"},"dest-uri":"amqp://","dest-queue":"dst"`)
				}
				source.appendToStream(1, 3)
				if !c.boot { // the meta group must keep its majority
					east.Spare().Start()
					east.Spare().Start()
				}
				time.Sleep(3 * time.Minute)
				replicas := slices.DeleteFunc(east.all(), func(m *Machine) bool {
					return !slices.Contains(groupOf(m, "src").Replicas, m.Node().Status().ID)
				})
				survivor := replicas[0]
				heal := east.Isolate(slices.Index(east.Machines, survivor))
				time.Sleep(10 * time.Second)
				s := east.Publisher("late", replicas[1])
				s.PublishTo("src", numbers(4, 6)...)
				s.AwaitConfirms(10 * time.Second)
				s.Abort()
				readFrom(replicas[1])
				target.awaitState("running", "")
				target.wantQueue("dst", numbers(1, 6))
				target.change(target.up(), "PUT", "/api/shovels/vhost/%2F/s/pause", "")
				target.awaitState("paused", "")
				readFrom(survivor)
				replicas[1].Crash()
				replicas[2].Crash()
				heal()
				time.Sleep(30 * time.Second)
				if c.boot {
					process := survivor.running()
					process.exitExpected.Store(true)
					p.check(survivor.Node().StandAlone(p.Context()))
					<-process.ended
					survivor.Start()
					awaitReadiness(p.T, survivor)
				} else {
					forceRecoveryOf(p.T, survivor, "src")
				}
				time.Sleep(time.Minute)
				if c.early {
					source.appendToStream(7, 11)
				}
				target.change(target.up(), "PUT", "/api/shovels/vhost/%2F/s/resume", "")
				time.Sleep(time.Minute)
				if !c.early {
					source.appendToStream(7, 11)
				}
				target.wantQueue("dst", numbers(7, 11))
			})
		})
	}
}
