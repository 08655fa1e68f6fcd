//go:build system

package sim

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

const (
	bindingPath = "/api/bindings/%2F/e/amq.fanout/q/q"
	bindingFile = `{"bindings":[{"vhost":"/","source":"amq.fanout","destination":"q","destination_type":"queue","routing_key":""}]}`
)

// readyMessages returns the number of ready messages in a queue, as a client of machine m sees it.
func readyMessages(c *Cluster, m *Machine, queue string) uint32 {
	c.tb.Helper()
	s := c.Connect("counter", m)
	defer s.Abort()
	ok, err := s.Call(&wire.QueueDeclare{Queue: queue, Passive: true})
	if err != nil {
		c.tb.Fatalf("count the messages of %s: %v", queue, err)
	}
	return ok.(*wire.QueueDeclareOk).MessageCount
}

// metaFollower returns the index of a machine that does not lead the meta group.
func metaFollower(c *Cluster) int {
	return c.other(int(c.Machines[0].Node().Status().Meta.Leader[1] - '1'))
}

// The first request waits for a lagging node. The second finds nothing left to do, and must wait for that node too.
func TestRequestThatFindsAChangeAlreadyMadeWaitsUntilEveryNodeRoutesByIt(t *testing.T) {
	type request struct{ method, path, body string }
	importFile, unbind := request{"POST", "/api/definitions", bindingFile}, request{"DELETE", bindingPath + "/~", ""}
	steps := []struct {
		first, second request
		status        int
		stored        uint32 // messages in the queue after the step
	}{
		{unbind, unbind, http.StatusNotFound, 0},
		{importFile, importFile, http.StatusNoContent, 1},
		{unbind, unbind, http.StatusNotFound, 1},
		{importFile, request{"GET", bindingPath + "/~", ""}, http.StatusOK, 2},
	}
	directed(t, func(t *testing.T, c *Cluster) {
		i := metaFollower(c)
		lagging, other := c.Machines[i], c.Machines[c.other(i)]
		p := c.Publisher("p", lagging)
		p.Must(&wire.QueueDeclare{Queue: "q", Durable: true})
		c.change(other, importFile.method, importFile.path, importFile.body)
		for _, step := range steps {
			time.Sleep(time.Second)
			c.lagMetadata(lagging, 500*time.Millisecond)
			var first sync.WaitGroup
			first.Go(func() { other.request(step.first.method, step.first.path, step.first.body) })
			time.Sleep(100 * time.Millisecond)
			if got := other.request(step.second.method, step.second.path, step.second.body); got.Code != step.status {
				t.Errorf("%v: %d %s", step.second, got.Code, got.Body)
			}
			p.mustPublish(&wire.BasicPublish{Exchange: "amq.fanout"}, wire.Properties{}, "m")
			p.AwaitConfirms(5 * time.Second)
			first.Wait()
			if got := readyMessages(c, other, "q"); got != step.stored {
				t.Fatalf("after %s %s, the queue has %d messages, want %d", step.second.method, step.second.path, got, step.stored)
			}
		}
	})
}

// Requests through the control socket, which warrenctl uses, must not act on definitions that have since changed.
func TestLaggingNodeDoesNotSkipAChangeBecauseOfItsOutdatedDefinitions(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		i := metaFollower(c)
		lagging, other := c.Machines[i], c.Machines[c.other(i)]
		durable(c, "q", c.other(i))
		bound := func() bool { return other.request("GET", bindingPath+"/~", "").Code == http.StatusOK }

		c.lagMetadata(lagging, 2*time.Second)
		c.change(other, "POST", "/api/definitions", bindingFile)
		if got := lagging.request("DELETE", bindingPath+"/~", ""); got.Code != http.StatusNoContent || bound() {
			t.Errorf("deleting a binding that the node did not have yet: %d %s", got.Code, got.Body)
		}

		c.change(other, "POST", "/api/definitions", bindingFile)
		time.Sleep(2 * time.Second)
		c.lagMetadata(lagging, 2*time.Second)
		c.change(other, "DELETE", bindingPath+"/~", "")
		c.change(lagging, "POST", "/api/definitions", bindingFile)
		if !bound() {
			t.Error("the import skipped a binding that had been deleted")
		}

		defer c.Isolate(i)()
		time.Sleep(2 * time.Second)
		if got := lagging.request("POST", "/api/definitions", bindingFile); got.Code != http.StatusServiceUnavailable {
			t.Errorf("importing without a majority: %d %s", got.Code, got.Body)
		}
		if got := lagging.request("DELETE", "/api/policies/%2F/unknown", ""); got.Code != http.StatusServiceUnavailable {
			t.Errorf("deleting an unknown policy without a majority: %d %s", got.Code, got.Body)
		}
	})
}
