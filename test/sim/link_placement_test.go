//go:build system

package sim

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/workerstate"
)

// awaitLinks waits until a node's list of shovels and federation links matches want. want maps "<node> <state>" to a count.
func awaitLinks(t *testing.T, through *Machine, within time.Duration, want map[string]int) {
	t.Helper()
	var links []struct{ Node, State, Reason string }
	for deadline := time.Now().Add(within); ; time.Sleep(500 * time.Millisecond) {
		links = nil
		mustCall(t, through, http.MethodGet, "/api/warren/links", "", http.StatusOK, &links)
		got := make(map[string]int)
		for _, l := range links {
			got[l.Node+" "+l.State]++
		}
		if maps.Equal(got, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v the links are %+v, want %v", within, links, want)
		}
	}
}

func TestShovelsRelocateOnNodeFailureAndMaintenance(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		first, second, third := c.Machines[0], c.Machines[1], c.Machines[2]
		running := func(m *Machine) string { return m.Name + " running" }
		client := c.Connect("client", first)
		client.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "out", Durable: true}, &wire.BasicConsume{Queue: "out", ConsumerTag: "c"})
		for i := range 3 {
			c.change(first, "PUT", fmt.Sprint("/api/parameters/shovel/%2F/s", i),
				fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":"in%d","dest-uri":"amqp://","dest-queue":"out"}}`, i))
		}
		awaitLinks(t, first, 5*time.Second, map[string]int{running(first): 1, running(second): 1, running(third): 1})

		c.change(first, "PUT", "/api/warren/nodes/"+second.Name+"/maintenance", "")
		awaitLinks(t, first, 5*time.Second, map[string]int{running(first): 2, running(third): 1})
		c.change(first, "DELETE", "/api/warren/nodes/"+second.Name+"/maintenance", "")

		heal := c.Isolate(2)
		// Wait until the isolated node has stopped its shovel: 1 s for its lease to expire, then FenceAfter, then 2 s for the shutdown.
		time.Sleep(time.Second + workerstate.FenceAfter + 2*time.Second)
		awaitLinks(t, third, 0, map[string]int{first.Name + " starting": 2, third.Name + " starting": 1})
		var links []struct{ Node, State string }
		mustCall(t, second, http.MethodGet, "/api/warren/links", "", http.StatusOK, &links)
		for _, l := range links {
			if l.State == "running" && l.Node != first.Name {
				t.Fatalf("the isolated node's shovel moved before its time to stop was over: %+v", links)
			}
		}
		awaitLinks(t, first, 30*time.Second, map[string]int{running(first): 2, running(second): 1})
		heal()
		awaitLinks(t, first, time.Minute, map[string]int{running(first): 1, running(second): 1, running(third): 1})

		third.Kill()
		awaitLinks(t, first, 20*time.Second, map[string]int{running(first): 2, running(second): 1})
		for i := range 3 {
			c.change(second, "DELETE", fmt.Sprintf("/api/warren/links/%%2F/shovel/s%d/restart", i), "")
			client.PublishTo(fmt.Sprint("in", i), "m")
		}
		if got := client.Deliveries(3, 20*time.Second); got != "m m m" {
			t.Errorf("the shovels forwarded %q", got)
		}
	})
}

func TestAnImportedShovelStaysPausedAcrossARestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		const file = `{"parameters":[{"vhost":"/","component":"shovel","name":"s",
			"value":{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out"}}]}`
		mustCall(t, m, http.MethodPost, "/api/definitions?links=running", file, http.StatusBadRequest, nil)
		mustCall(t, m, http.MethodPost, "/api/definitions", strings.Replace(file, `"name"`, `"paused":"yes","name"`, 1), http.StatusBadRequest, nil)
		c.change(m, "POST", "/api/definitions?links=paused", file)
		awaitLinks(t, m, 5*time.Second, map[string]int{m.Name + " paused": 1})
		c.restartAll((*Machine).Kill)
		c.change(m, "POST", "/api/definitions", file)
		time.Sleep(5 * time.Second)
		mustCall(t, m, http.MethodDelete, "/api/warren/links/%2F/shovel/s/restart", "", http.StatusBadRequest, nil)
		mustCall(t, m, http.MethodGet, "/api/queues/%2F/in", "", http.StatusNotFound, nil) // a running shovel would have declared this queue

		c.change(m, "PUT", "/api/shovels/vhost/%2F/s/resume", "")
		time.Sleep(2 * time.Second)
		mustCall(t, m, http.MethodGet, "/api/queues/%2F/in", "", http.StatusOK, nil)
	})
}
