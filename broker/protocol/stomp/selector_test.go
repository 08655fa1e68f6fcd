package stomp

import (
	"reflect"
	"testing"
)

func TestSubscribeHeadersBecomeConsumerArguments(t *testing.T) {
	for headers, want := range map[string]map[string]any{
		"selector:n > 1|x-browse:true":               {"x-filter": "n > 1", "x-browse": true},
		"browser:true":                               {"x-browse": true},
		"x-browse:false|browser: TRUE":               {"x-browse": true},
		"browser:false|x-priority:5.0|x-prioirty:1":  {"x-priority": int64(5), "x-prioirty": "1"},
		"x-filter:true|x-browse:true|selector:false": {"x-filter": "true", "x-browse": true},
		"selector:false|x-filter:true|x-browse:true": {"x-filter": "true", "x-browse": true},
		"x-queue-type:stream|ack:client|prefetch-count:1|x-stream-filter:a,b|x-stream-match-unfiltered:true": {"x-stream-filter": []any{"a", "b"}, "x-stream-match-unfiltered": true},
	} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:q|receipt:r|" + headers)
			a.expect("RECEIPT")
			if got := r.broker.Consumers()[0].Arguments; !reflect.DeepEqual(got, want) {
				t.Errorf("%s: arguments %v, want %v", headers, got, want)
			}
		})
	}
}

func TestTopicSubscriptionDiscardsMessagesNotMatchingSelector(t *testing.T) {
	for _, mode := range []string{"ack:auto", "ack:client|prefetch-count:1"} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:/topic/k|durable:true|selector:region = 'eu'|" + mode)
			a.send("SEND|destination:/topic/k|region:us", "SEND|destination:/topic/k", "SEND|destination:/topic/k|region:eu||selected")
			m := a.expect("MESSAGE||selected")
			a.send("SEND|destination:/topic/k|region:us")
			if id := m.Header("ack"); id != "" {
				a.send("ACK|id:" + id)
			}
			a.expectNothing()
			name := subscriptionQueueName("k", "1")
			if held, ready := r.Held("/", name), r.ready(name); held != 0 || ready != 0 {
				t.Errorf("%s: %d messages are unacknowledged and %d ready", mode, held, ready)
			}
		})
	}
}

func TestInvalidSelectorsAndBrowsersAreRefused(t *testing.T) {
	for headers, want := range map[string]string{
		"destination:/topic/k|selector:a = = 1": "ERROR|message:precondition_failed||at position 5",
		"destination:/topic/k|x-browse:true":    "ERROR|message:precondition_failed||a subscription's own queue cannot be browsed",
		"destination:/topic/k|browser:true":     "ERROR|message:precondition_failed||a subscription's own queue cannot be browsed",
		"destination:q|browser:yes":             "ERROR|message:precondition_failed||expected true or false",
		"destination:q|x-browse:yes":            "ERROR|message:precondition_failed||expected true or false",
	} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("SUBSCRIBE|id:1|" + headers)
			a.expectLast(want)
		})
	}
}

func TestDurabilityHeadersOfOtherBrokersNeedADurableSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:/topic/k|activemq.subscriptionName:s|durable:true|auto-delete:false|receipt:r")
		a.expect("RECEIPT")
		a.send("SUBSCRIBE|id:2|destination:/topic/k|activemq.subscriptionName:s")
		a.expectLast("ERROR|message:Invalid header||does not make a subscription durable")
	})
}
