package amqp10

import (
	"github.com/Azure/go-amqp"
)

// The descriptor codes of filters. Zero means that the filter's name is used as its descriptor.
const (
	byName                      = 0
	sqlFilter                   = 0x120
	propertiesFilter            = 0x173
	applicationPropertiesFilter = 0x174
)

func offset(value any) amqp.LinkFilter {
	return amqp.NewLinkFilter("rabbitmq:stream-offset-spec", byName, value)
}

func streamScenarios() []scenario {
	return []scenario{
		{"stream offsets", func(s *script) {
			s.declare("$s", "stream")
			s.publish("/queues/$s", durable("0"), durable("1"), durable("2"))
			s.take(s.receiver("/queues/$s", offset("first")), 2)
			s.take(s.receiver("/queues/$s", offset(uint64(2))), 1)
			s.take(s.receiver("/queues/$s", offset(past)), 1)
			s.take(s.receiver("/queues/$s", offset("1h")), 1)
			next := s.receiver("/queues/$s", offset("next"))
			s.publish("/queues/$s", durable("3"))
			s.take(next, 1)
		}},
		{"stream filter values", func(s *script) {
			s.declare("$s", "stream")
			value := func(body, v string) *amqp.Message {
				return withAnnotations(body, amqp.Annotations{"x-stream-filter-value": v})
			}
			s.publish("/queues/$s", value("red", "red"), value("blue", "blue"), durable("none"), value("end", "red"))
			red := amqp.NewLinkFilter("rabbitmq:stream-filter", byName, "red")
			s.Notef("red: %q", s.bodies(s.receiver("/queues/$s", offset("first"), red)))
			unfiltered := amqp.NewLinkFilter("rabbitmq:stream-match-unfiltered", byName, true)
			s.Notef("red or none: %q", s.bodies(s.receiver("/queues/$s", offset("first"), red, unfiltered)))
		}},
		{"property filters", func(s *script) {
			s.publishOrders()
			for _, subject := range []string{"order.new", "&p:order.", "&s:.new"} {
				filter := amqp.NewLinkFilter("amqp:properties-filter", propertiesFilter, map[amqp.Symbol]any{"subject": subject})
				s.Notef("subject %s: %q", subject, s.bodies(s.receiver("/queues/$s", offset("first"), filter)))
			}
			filter := amqp.NewLinkFilter("amqp:application-properties-filter", applicationPropertiesFilter, map[string]any{"region": "eu", "total": int32(50)})
			s.Notef("region and total: %q", s.bodies(s.receiver("/queues/$s", offset("first"), filter)))
		}},
		{"SQL filters", func(s *script) {
			s.publishOrders()
			for _, expression := range []string{
				"region = 'eu'", "a.total > 10 AND p.subject LIKE 'order.%'", "region IN ('eu', 'us') AND NOT total % 2 = 1",
				"missing IS NULL AND [total] * 2 >= 100", "h.priority = 4 AND region <> 'us'", "missing = 1 OR total = 50",
			} {
				r := s.receiver("/queues/$s", offset("first"), amqp.NewLinkFilter("sql-filter", sqlFilter, expression))
				s.Notef("%s: %q, in effect: %t", expression, s.bodies(r), r.LinkSourceFilterValue("sql-filter") != nil)
			}
		}},
		{"invalid filter", func(s *script) {
			s.declare("$s", "stream")
			filters := []amqp.LinkFilter{amqp.NewLinkFilter("sql-filter", sqlFilter, "total >")}
			r, err := s.session().NewReceiver(s.ctx, s.Expand("/queues/$s"), &amqp.ReceiverOptions{Filters: filters})
			s.Notef("attach: %s, in effect: %t", s.result(err), err == nil && r.LinkSourceFilterValue("sql-filter") != nil)
		}},
	}
}

// publishOrders fills the stream $s. The last message matches every filter used in the scenarios.
func (s *script) publishOrders() {
	order := func(body, subject, region string, total int32) *amqp.Message {
		m := withProperties(body, amqp.MessageProperties{Subject: &subject})
		m.ApplicationProperties = map[string]any{"region": region, "total": total}
		return m
	}
	s.declare("$s", "stream")
	s.publish("/queues/$s", order("a", "order.new", "eu", 5), order("b", "order.paid", "us", 50), order("c", "user.new", "eu", 50),
		durable("d"), order("end", "order.new", "eu", 50))
}
