//go:build system

package growth

import (
	"net/url"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

type finding struct {
	Cause   string
	Clients []struct{ Connection string }
}

func TestDoctorNamesLeaksAndTheirClients(t *testing.T) {
	s := start(t, dataDirectory(t))
	open := func() *amqp.Connection {
		c := s.dial("guest", "guest", "/")
		t.Cleanup(func() { c.Close() })
		return c
	}
	channels, queues := open(), open()
	for range 600 {
		s.confirming(channels)
	}
	declaring := s.confirming(queues)
	for range 1000 {
		_, err := declaring.QueueDeclare("", false, false, true, true, nil)
		s.must(err)
		open()
	}
	var report struct{ Findings, Silenced []finding }
	s.await("doctor reports three leaks", func() bool {
		s.do("GET /api/warren/stuck", &report)
		return len(slices.DeleteFunc(slices.Clone(report.Findings), func(f finding) bool { return f.Clients == nil })) >= 3
	})
	for cause, culprit := range map[string]*amqp.Connection{"channel_leak": channels, "queue_leak": queues, "connection_leak": nil} {
		i := slices.IndexFunc(report.Findings, func(f finding) bool { return f.Cause == cause })
		if i < 0 || (culprit != nil && url.PathEscape(report.Findings[i].Clients[0].Connection) != s.nameOf(culprit)) {
			t.Errorf("the findings do not name the %s: %+v", cause, report.Findings)
		}
	}
	s.do(`PUT /api/operator-policies/%2F/pool {"pattern":"^channel_leak:guest$","definition":{"silence-findings":["leak_suspected"]}}`, nil)
	if s.do("GET /api/warren/stuck", &report); len(report.Silenced) != 1 || report.Silenced[0].Cause != "channel_leak" {
		t.Errorf("the policy silences %+v", report.Silenced)
	}
}
