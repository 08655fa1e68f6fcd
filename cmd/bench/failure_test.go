package bench

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

func TestARunThatCannotStartHasNoResult(t *testing.T) {
	for want, change := range map[string]func(*fixture){
		"check the user and password": func(f *fixture) { f.cfg.URLs = []string{"amqp://guest:s3cret@node1"} },
		"check the virtual host":      func(f *fixture) { f.cfg.URLs = []string{"amqp://node1/other"} },
		"cannot connect to amqp://app@node3:5672/%2F": func(f *fixture) {
			f.cfg.URLs = []string{"amqp://node1", "amqp://app:s3cret@node3"}
		},
		"no response within 15s": func(f *fixture) { f.network.Cut("node1", "client") },
		"cannot declare queue":   func(f *fixture) { f.broker.Allow("^$", ".*", ".*") },
		"consumer 1 on amqp://guest@node1:5672/%2F: the broker closed the channel: 403": func(f *fixture) {
			f.broker.Allow(".*", ".*", "^$")
		},
	} {
		simulate(t, func(f *fixture) {
			change(f)
			f.execute()
			f.wantOutcome("", want)
			if strings.Contains(f.err.Error()+f.log.String(), "s3cret") {
				f.Errorf("the password is printed: %v\n%s", f.err, &f.log)
			}
			f.wantQueuesDeleted()
		})
	}
}

func TestNacksFailTheRun(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Count = 10
		f.broker.Refuse(errors.New("full"))
		f.execute()
		f.wantOutcome("failed", "nacked 10 messages")
		f.wantMessages(Messages{Sent: 10, Nacked: 10})
	})
}

// deleteQueueAt simulates an operator deleting the benchmark's queue at time d.
func (f *fixture) deleteQueueAt(d time.Duration) {
	f.cfg.Queues, f.cfg.QueueNames = 0, []string{"q"}
	f.after(d, func() {
		if _, err := f.broker.Delete(f.ctx, *f.broker.Queue("/", "q"), false, false, ""); err != nil {
			f.Error(err)
		}
	})
}

func TestReturnedMessagesFailTheRun(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Consumers, f.cfg.Rate = 0, 1
		f.deleteQueueAt(6500 * time.Millisecond)
		f.execute()
		f.wantOutcome("failed", "returned 3 messages")
	})
}

func TestACanceledConsumerFailsTheRun(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Rate = 1
		f.deleteQueueAt(2500 * time.Millisecond)
		f.execute()
		f.wantOutcome("failed", `canceled the subscription to queue "q"`)
	})
}

// lossy simulates message loss. It confirms the third message on each channel but does not store that message.
type lossy struct{ *fixture }

func (l lossy) Publish(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	if r.Tag == 3 {
		to = nil
	}
	return l.broker.Publish(ctx, to, m, r)
}

func TestLostMessagesFailTheRun(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Count, f.listener.Publisher = 10, lossy{f}
		f.execute()
		f.wantOutcome("failed", "no delivery for 15s while 1 messages are missing")
		f.wantMessages(Messages{Sent: 10, Confirmed: 10, Consumed: 9, Undelivered: 1})
	})
}

func TestBenchmarkToleratesMissingMessagesWhenUsingAnExistingQueue(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.existingQueue("shared", 0)
		f.cfg.Queues, f.cfg.QueueNames, f.cfg.Count, f.listener.Publisher = 0, []string{"shared"}, 10, lossy{f}
		f.execute()
		f.wantOutcome("completed", "")
		f.wantMessages(Messages{Sent: 10, Confirmed: 10, Consumed: 9, Undelivered: 1})
	})
}

func TestOutOfOrderConfirmsAreCountedCorrectly(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Consumers, f.cfg.Count, f.cfg.Duration = 0, 4, 0
		f.broker.HoldConfirms()
		f.after(time.Second, func() { f.broker.ReleaseConfirms(nil, 4, 2) })
		f.after(2*time.Second, func() { f.broker.ReleaseConfirms(nil, 1) })
		f.execute()
		f.wantOutcome("failed", "no progress for 15s while 1 messages wait")
		f.wantMessages(Messages{Sent: 4, Confirmed: 3, Unconfirmed: 1})
		f.wantNear("confirm max", f.result.ConfirmLatency.Max, 17_000)
		f.wantQueuesDeleted()
	})
}

type permanentAlarm struct{}

func (permanentAlarm) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	return "low on disk", nil, true
}

func TestABlockedPublisherIsReported(t *testing.T) {
	for _, window := range []int{0, 10} { // without confirms, the publisher blocks in a write
		simulate(t, func(f *fixture) {
			f.cfg.ConfirmWindow, f.cfg.SizeBytes, f.listener.Alarms = window, 4096, permanentAlarm{}
			f.execute()
			f.wantOutcome("failed", `blocks publishers ("low on disk")`)
			if f.result.Blocked != 1 || !strings.Contains(f.log.String(), `(blocked by the broker: "low on disk")`) {
				f.Errorf("%d notifications, progress:\n%s", f.result.Blocked, &f.log)
			}
			f.wantQueuesDeleted()
		})
	}
}

func TestRefusedPublishFailsTheRunEvenIfConfirmsAreDisabled(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Consumers, f.cfg.ConfirmWindow, f.cfg.Count = 0, 0, 1
		f.broker.Allow(".*", "^$", ".*")
		f.network.Latency("node1", "client", time.Second) // delay the broker's refusal until after the last publish
		f.execute()
		f.wantOutcome("failed", "the last messages may not have reached amqp://guest@node1:5672/%2F: the broker closed the channel: 403")
	})
}

func TestCleanupDeletesQueuesThroughAnotherNodeIfOneIsDown(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Rate, f.cfg.URLs = 10, []string{"amqp://node1", "amqp://node2"}
		f.after(time.Second, func() { f.network.Refuse("client", "node1") })
		f.execute()
		f.wantOutcome("failed", "publisher 1 on amqp://guest@node1:5672/%2F: connection lost")
		f.wantQueuesDeleted()
	})
}

func TestRunAgainstHungBrokerFailsAndReportsLeftoverQueue(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.cfg.Publishers, f.cfg.Queues, f.cfg.QueueNames, f.cfg.Duration = 0, 0, []string{"q"}, 0
		f.after(time.Second, func() { f.network.Cut("node1", "client") })
		f.execute()
		f.wantOutcome("failed", "no data or heartbeat from the broker for 15s")
		f.wantOutcome("failed", "delete them manually (q)")
	})
}
