package scenarios

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/wire"

	. "github.com/warrenmq/warren/test/compat/diff"
)

// jmsTopic covers compatibility row D23: the exchange type for the topic selectors of rabbitmq-jms-client. The scenarios write selectors in
// the compiled form produced by that client. $name is short for {'ident',<<"name">>}.
func jmsTopic() []Scenario {
	return []Scenario{
		{Name: "D23/comparisons and arithmetic", Run: func(s *S) {
			selects(s, "n", []any{nil, int8(-3), int16(0), int32(7), int64(10), float32(7.5), 10.0, int64(1<<53 + 1)},
				`{'=',$n,10}`, `{'<>',$n,10.0}`, `{'<',$n,7}`, `{'<=',$n,7}`, `{'>',$n,7.5}`, `{'>=',$n,7.5}`, `{'>',$n,9.007199254740992E15}`,
				`{'between',$n,0,7.5}`, `{'not_between',$n,0,7.5}`, `{'not_between',$n,0,$missing}`, `{'between',$n,{range,7,10}}`,
				`{'=',{'-',$n},3}`, `{'=',{'+',$n},7}`, `{'=',{'+',$n,{'*',2,3}},13}`, `{'=',{'-',$n,0.5},7}`, `{'=',{'/',$n,2},3.5}`,
				`{'>',{'*',$n,9223372036854775807},0}`, `{'>',{'/',$n,0},1}`, `{'=',{'/',$n,0},{'/',1,0}}`, `{'in',$n,[7,10]}`)
		}},
		{Name: "D23/three-valued logic", Run: func(s *S) {
			selects(s, "b", []any{nil, true, false, "true"},
				`'true'`, `'false'`, `$b`, `{'not',$b}`, `{'=',$b,'true'}`, `{'is_null',$b}`, `{'not_null',$b}`,
				`{'or',$b,$missing}`, `{'not',{'or',$b,$missing}}`, `{'and',$b,$missing}`, `{'not',{'and',$b,$missing}}`,
				`{'and',{'not_null',$b},{'or',{'=',$JMSDeliveryMode,<<"PERSISTENT">>},{'>',$JMSPriority,{'-',12,4}}}}`)
		}},
		{Name: "D23/values of different types", Run: func(s *S) {
			selects(s, "v", []any{int32(5), "5", true, false},
				`{'=',$v,5}`, `{'<>',$v,5}`, `{'>',$v,10}`, `{'<',$v,<<"1">>}`, `{'between',$v,1,9}`, `{'in',$v,[<<"5">>]}`, `{'not_in',$v,[<<"5">>]}`)
		}},
		{Name: "D23/strings and patterns", Run: func(s *S) {
			selects(s, "s", []any{nil, "", "a", "ab", "a.b", "a_b", "a%", "A", "a\nb", "é", `a"\`, "a!"},
				`{'=',$s,<<"">>}`, `{'=',$s,<<"é">>}`, `{'=',$s,<<"a\"\\">>}`, `{'in',$s,[<<"a">>,<<"ab">>]}`, `{'not_in',$s,[<<"a">>,<<"ab">>]}`,
				`{'like',$s,<<"%">>,'no_escape'}`, `{'like',$s,<<"">>,'no_escape'}`, `{'like',$s,<<"_">>,'no_escape'}`, `{'like',$s,<<"__">>,'no_escape'}`,
				`{'like',$s,<<"a_b">>,'no_escape'}`, `{'like',$s,<<"a.b">>,'no_escape'}`, `{'not_like',$s,<<"%b">>,'no_escape'}`,
				`{'like',$s,<<"a\\_b">>,<<"\\">>}`, `{'like',$s,<<"_!%">>,<<"!">>}`, `{'like',$s,<<"a!">>,<<"!">>}`, `{'like',$s,<<"a%%">>,<<"%">>}`,
				`{'like',$s,regex,<<"a.?b">>}`, `{'like',$s,regex,<<"a|ab">>}`, `{'not_like',$s,regex,<<"(?i)a">>}`)
		}},
		{Name: "D23/a topic subscriber with a selector", Kinds: Everywhere(), Run: func(s *S) {
			ch := s.Connect().Channel()
			topic, x := ch.Exchange("topic", "topic", nil), s.Name("selectors")
			ch.Do(&wire.ExchangeDeclare{Exchange: x, Type: "x-jms-topic", Durable: true, AutoDelete: true, Arguments: T{"rjms_version": "3.4.0"}})
			ch.Do(&wire.ExchangeBind{Destination: x, Source: topic, RoutingKey: "prices"})
			q, selector := ch.Queue("q", nil), jmsSelector(`{'>',$price,10}`)
			ch.Bind(q, x, "prices", selector)
			for _, price := range []int32{5, 20, 10, 30} {
				s.PutWith(topic, "prices", P{Headers: T{"price": price}}, "price")
			}
			s.PutWith(topic, "prices", P{}, "no headers")
			s.PutWith(topic, "other", P{Headers: T{"price": int32(40)}}, "other topic")
			ch.Await(q, 2, 0)
			ch.GetNoAck(q)
			ch.GetNoAck(q)
			ch.Do(&wire.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "prices", Arguments: selector})
			ch.Do(&wire.ExchangeDeclare{Exchange: x, Passive: true})
		}},
	}
}

// jmsSelector returns the binding arguments for a selector.
func jmsSelector(selector string) T {
	text := os.Expand(selector, func(name string) string { return `{'ident',<<"` + name + `">>}` })
	return T{"rjms_erlang_selector": text + ".", "rjms_version": "3.4.0"}
}

// selects publishes one message per header value, and records which messages each JMS selector matches. A nil value omits the header.
func selects(s *S, header string, values []any, selectors ...string) {
	ch := s.Connect().Channel()
	x := ch.Exchange("x", "x-jms-topic", nil)
	queues := make([]string, len(selectors))
	s.Silently(func() {
		for i, selector := range selectors {
			queues[i] = ch.Queue("q"+strconv.Itoa(i), nil)
			ch.Bind(queues[i], x, "binding key", jmsSelector(selector))
		}
		for _, v := range values {
			headers := T{"JMSDeliveryMode": "PERSISTENT", "JMSPriority": int32(4)}
			if v != nil {
				headers[header] = v
			}
			s.PutWith(x, "another key", P{Headers: headers}, fmt.Sprintf("%T(%#v)", v, v))
		}
	})
	for i, q := range queues {
		var matched []string
		s.Silently(func() {
			for range counts(ch, q) {
				matched = append(matched, string(ch.GetNoAck(q).Body))
			}
		})
		s.Record("%s matches [%s]", selectors[i], strings.Join(matched, " "))
	}
}
