//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/standby"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

const failbackPath = "/api/standby/failback"

func (p pairTest) requestFailback(c region, request standby.FailbackRequest) (report standby.Failback) {
	p.Helper()
	p.check(json.Unmarshal([]byte(p.expectStatus(c, http.MethodPost, failbackPath, request, http.StatusOK)), &report))
	return report
}

func TestFailbackBringsOverWhatNeverCrossed(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		s.fillQueue("prices", wire.Table{"x-max-length": int32(1)})
		p.expectStatus(p.east, http.MethodPut, "/api/users/eve", map[string]string{"password": "p", "tags": ""}, http.StatusCreated)
		p.catchUp()
		heal := p.splitBrain(s)
		p.expectStatus(p.east, http.MethodDelete, "/api/users/eve", nil, http.StatusNoContent)
		device := connectMQTT(p.T, p.east.Cluster, 0, mc.Persistent("device"), "CONNACK")
		device.exchange(mc.Subscribe("commands", 1), "SUBACK #1 0x01")
		device.Close()
		time.Sleep(time.Second)
		s.publishIDs("amq.topic", "commands", nil, "before")
		s.publishIDs("", "prices", nil, "old")
		s.AwaitConfirms(10 * time.Second)
		west := p.west.client()
		west.publishIDs("", "prices", nil, "new")
		west.AwaitConfirms(10 * time.Second)
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))

		preview := p.requestFailback(p.east, standby.FailbackRequest{DryRun: true})
		if preview.Messages != 5 || len(preview.Losses) != 1 || fmt.Sprint(preview.Differences) != `[user "eve" exists only on the new primary]` {
			p.Errorf("the preview is %+v", preview)
		}
		p.expectRefusal(p.east, "an eviction", http.MethodPost, failbackPath, standby.FailbackRequest{}, "prices")
		p.expectQueue(p.west, "orders", "1 2 3 6")
		west.Must(&wire.QueuePurge{Queue: "prices"})
		for range 2 {
			if done := p.requestFailback(p.east, standby.FailbackRequest{}); done.Status.Role != "standby" {
				p.Fatalf("the result is %+v", done)
			}
		}
		p.check(p.east.site.CatchUp(p.Context()))
		p.expectQueue(p.east, "orders", "1 2 3 6 4 5")
		p.expectQueue(p.east, "late", "undeclared")
		west.publishIDs("amq.topic", "commands", nil, "after")
		west.AwaitConfirms(10 * time.Second)
		p.expectResumedSession("device", "before", "after")
		west.Must(&wire.BasicConsume{Queue: "prices"})
		if got := west.Deliveries(1, 10*time.Second); got != "old*" {
			p.Errorf("the new primary delivers %q, where an asterisk marks a redelivery", got)
		}
	})
}

// Each attempt is interrupted a little later than the one before, until the fail-back is complete.
func TestAnInterruptedFailbackNeitherLosesNorRepeats(t *testing.T) {
	const size, messages = 2 << 20, 128
	withStandby(t, func(p pairTest, s *Script) {
		heal := p.splitBrain(s)
		p.publishRandom(p.east, "large", size)
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		faults := []func() (repair func()){p.cutLink, p.west.kill, p.cutLink, p.east.kill}
		attempts := 0
		for ; p.status(p.east).Role == "fenced"; attempts++ {
			if attempts == 40 {
				p.Fatal("the fail-back makes no progress")
			}
			ended := make(chan string, 1)
			go func() {
				_, response, err := p.east.site.Call(p.Context(), attempts%3, http.MethodPost, failbackPath, standby.FailbackRequest{})
				ended <- fmt.Sprint(string(response), err)
			}()
			time.Sleep(time.Duration(attempts+1) * 200 * time.Millisecond)
			repair := faults[attempts%len(faults)]()
			p.Logf("attempt %d: %.300s", attempts, <-ended)
			repair()
			p.check(p.awaitWhole())
		}
		p.check(p.east.site.CatchUp(p.Context()))
		p.expectQueue(p.east, "orders", "1 2 3 6 4 5")
		if got := len(p.contents(p.east, "")["large"]); got != messages || attempts < len(faults) {
			p.Errorf("after %d attempts, the queue has %d of %d messages", attempts, got, messages)
		}
	})
}

// interruptSwitchover cuts the link once east has closed, and waits until west gives up.
func (p pairTest) interruptSwitchover() (heal func()) {
	ended := make(chan error, 1)
	go func() {
		_, _, err := p.west.site.Call(p.Context(), 0, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{TimeoutSeconds: 3})
		ended <- err
	}()
	for p.status(p.east).Serving {
		time.Sleep(10 * time.Millisecond)
	}
	heal = p.cutLink()
	p.Log("the switchover has ended:", <-ended)
	return heal
}

// reopenEast cuts the link during a switchover, and reopens the primary by force.
func (p pairTest) reopenEast() (heal func()) {
	heal = p.interruptSwitchover()
	p.expectStatus(p.east, http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true}, http.StatusOK)
	return heal
}

func TestFailbackSavesAStandbyWhosePrimaryHasLostMessages(t *testing.T) {
	withRegions(t, 1, func(p pairTest) {
		lost := p.east.Machines[2]
		p.east.Publisher("client", lost).fillQueue("single", wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}, "1", "2")
		group := groupOf(lost, "single").ID
		p.follow()
		heal := p.reopenEast()
		lost.Crash()
		time.Sleep(30 * time.Second)
		p.expectStatus(p.east, http.MethodPost, fmt.Sprint("/api/warren/recovery/", group), nil, http.StatusOK)
		heal()
		p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
		p.expectRefusal(p.west, "whole queues", http.MethodPost, failbackPath, standby.FailbackRequest{}, "--accept-duplicates")
		p.requestFailback(p.west, standby.FailbackRequest{AcceptDuplicates: true})
		p.expectQueue(p.east, "single", "1 2")
	})
}

func TestFailbackNamesALostRetainedMessageAndAuditsTheLinksUser(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		p.retain(p.east, "copied", "equal", "by-east", "by-west")
		p.catchUp()
		heal := p.splitBrain(s)
		p.retain(p.east, "east", "by-east", "new")
		p.retain(p.west, "west", "by-west")
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		if losses := p.requestFailback(p.east, standby.FailbackRequest{DryRun: true}).Losses; len(losses) != 1 {
			p.Errorf("the preview has the losses %q", losses)
		}
		p.expectRefusal(p.east, "a retained message", http.MethodPost, failbackPath, standby.FailbackRequest{}, "by-east")
		p.requestFailback(p.east, standby.FailbackRequest{AcceptLoss: true})
		audit := p.expectStatus(p.west, http.MethodGet, "/api/warren/audit", nil, http.StatusOK)
		if !strings.Contains(audit, "restore.load") || strings.Contains(audit, "control socket") {
			p.Errorf("the audit log is %s", audit)
		}
	})
}

func TestAStandbyThatNeverServedFailsBackWithNothing(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		heal := p.reopenEast()
		p.east.client().Must(&wire.QueueDelete{Queue: "orders"})
		heal()
		p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
		if doctor := p.expectStatus(p.west, http.MethodGet, "/api/warren/cluster", nil, http.StatusOK); !strings.Contains(doctor, "never_served") {
			p.Errorf("the health of the standby is %s", doctor)
		}
		if done := p.requestFailback(p.west, standby.FailbackRequest{}); done.Messages > 0 || len(done.Differences) > 0 {
			p.Errorf("the result is %+v", done)
		}
		p.check(p.west.site.CatchUp(p.Context()))
		if got := p.contents(p.east, ""); len(got) > 0 {
			p.Errorf("the deleted queue is back: %+v", got)
		}
	})
}

// The standby completes the switchover and serves a client, but the old primary does not learn of that and is reopened by force.
func TestFailbackAfterASwitchoverThatThePrimaryMissedRepeatsNothing(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		heal := p.switchUnnoticed()
		p.west.client().fillQueue("orders", nil, "4")
		p.expectStatus(p.east, http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true}, http.StatusOK)
		heal()
		p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.west, standby.FailbackRequest{})
		p.expectQueue(p.east, "orders", "1 2 3 4")
	})
}

func TestAStandbyCanBeOpenedIfThePrimaryIsLostDuringAFailbacksCopy(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		p.splitBrain(s)()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.east, standby.FailbackRequest{})
		p.west.kill()
		p.expectRefusal(p.east, "a promotion", http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true}, "--allow-incomplete")
		p.expectStatus(p.east, http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true, AllowIncomplete: true}, http.StatusOK)
		p.east.client().fillQueue("new", nil, "1")
		p.expectQueue(p.east, "new", "1")
	})
}
