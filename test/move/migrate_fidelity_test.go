//go:build long

package move

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

func TestMigratePreservesMessagesAndBindings(t *testing.T) {
	rabbit, warren := RabbitMQ(t, "rabbitmq_consistent_hash_exchange"), Warren(t, cluster.Options{Size: 1})
	for vhost, test := range map[string]func(*migration){"protocols": migrateMixedQueues, "requeued": migrateRequeued, "bindings": migrateTypedBindings} {
		t.Run(vhost, func(t *testing.T) {
			m := &migration{t, rabbit.For(t), warren.For(t), vhost, filepath.Join(t.TempDir(), "state")}
			m.rabbit.Do("PUT", "vhosts/"+vhost, `{}`)
			m.rabbit.Do("PUT", "permissions/"+vhost+"/guest", `{"configure":".*","write":".*","read":".*"}`)
			test(m)
		})
	}
}

func TestMigratePreservesMessagesAndBindingsFromRabbitMQ3(t *testing.T) {
	rabbit := DebianRabbitMQ(t, cluster.RabbitMQOptions{Plugins: []string{"rabbitmq_amqp1_0", "rabbitmq_consistent_hash_exchange"}})
	m := &migration{t, rabbit, Warren(t, cluster.Options{Size: 1}), "/", filepath.Join(t.TempDir(), "state")}
	migrateTypedBindings(m)
	if findings := fmt.Sprint(m.finish(0, "--dry-run").Plan.Findings); !strings.Contains(findings, "the integer 2 with the float 2.0") {
		t.Errorf("got %s, want the numeric bindings to be named", findings)
	}
	rabbit.Declare(m.vhost, "orders", nil)
	sender, err := m.session10(rabbit).NewSender(t.Context(), "/amq/queue/orders", &amqp10.SenderOptions{SettlementMode: amqp10.SenderSettleModeUnsettled.Ptr()})
	check(t, err)
	messages := []any{
		&amqp10.Message{Data: [][]byte{{1}}, Properties: &amqp10.MessageProperties{Subject: new("s"), To: new("there")}},
		&amqp10.Message{Value: "text", ApplicationProperties: map[string]any{"id": amqp10.UUID{1}}, Footer: amqp10.Annotations{"x-sum": int32(1)}},
	}
	for _, message := range messages {
		check(t, sender.Send(t.Context(), message.(*amqp10.Message), nil))
	}
	m.finish(0, "--queues", "orders")
	m.wantMixed("orders", messages)
}

// mixedMessages returns test messages for both AMQP 0-9-1 (amqp.Publishing) and AMQP 1.0 (*amqp10.Message).
func mixedMessages() []any {
	data := [][]byte{[]byte("same")}
	return []any{
		&amqp10.Message{Data: data, Properties: &amqp10.MessageProperties{Subject: new("first"), To: new("there"), CorrelationID: uint64(7), UserID: []byte("guest")}},
		amqp.Publishing{Body: data[0], DeliveryMode: 2, ReplyTo: "a b", Headers: amqp.Table{"table": amqp.Table{"a": int32(1)}, "array": []any{"b"}}},
		&amqp10.Message{Data: data, Properties: &amqp10.MessageProperties{Subject: new("second")}},
		&amqp10.Message{Value: "text", Footer: amqp10.Annotations{"x-sum": int32(1)}},
		amqp.Publishing{Body: data[0]},
		amqp.Publishing{Body: data[0], DeliveryMode: 2, Headers: amqp.Table{"bytes": []byte("text")}},
		&amqp10.Message{Data: data, ApplicationProperties: map[string]any{"bytes": []byte("text")}},
		&amqp10.Message{Data: data, Properties: &amqp10.MessageProperties{MessageID: []byte{1}, ReplyTo: new("/exchanges/x/k")}},
		&amqp10.Message{Data: data, Properties: &amqp10.MessageProperties{MessageID: "plain"}, ApplicationProperties: map[string]any{"n": int16(1)}},
		&amqp10.Message{Data: [][]byte{{1}, {2}}, ApplicationProperties: map[string]any{"n": uint64(1 << 63)}},
	}
}

func (m *migration) session10(b *Broker) *amqp10.Session {
	conn, err := amqp10.Dial(m.t.Context(), b.URI("/"), &amqp10.ConnOptions{HostName: "vhost:" + m.vhost})
	check(m.t, err)
	m.t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(m.t.Context(), nil)
	check(m.t, err)
	return session
}

func (m *migration) publishMixed(queue string, arguments amqp.Table, messages []any) {
	m.rabbit.Declare(m.vhost, queue, arguments)
	ch := m.rabbit.Channel(m.vhost)
	check(m.t, ch.Confirm(false))
	sender, err := m.session10(m.rabbit).NewSender(m.t.Context(), "/queues/"+queue, nil)
	check(m.t, err)
	for _, message := range messages {
		if native, ok := message.(*amqp10.Message); ok {
			check(m.t, sender.Send(m.t.Context(), native, nil))
		} else if confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, message.(amqp.Publishing)); err != nil || !confirm.Wait() {
			m.t.Fatalf("a publish was not confirmed: %v", err)
		}
	}
}

// wantMixed checks each migrated message by reading it from Warren over the protocol that it was published with. For a stream queue, it
// skips the AMQP 0-9-1 messages, because RabbitMQ altered them when it stored them in AMQP 1.0 format.
func (m *migration) wantMixed(queue string, messages []any) {
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	ch, session := m.warren.Channel(m.vhost), m.session10(m.warren)
	if n := m.warren.Ready(m.vhost, queue); n != len(messages) {
		m.t.Errorf("%s has %d messages, want %d", queue, n, len(messages))
		return
	}
	for i, message := range messages {
		var got, want []any
		if sent, ok := message.(*amqp10.Message); ok {
			options := &amqp10.ReceiverOptions{Credit: -1}
			if strings.HasPrefix(queue, "stream") {
				options.Filters = []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, uint64(i))}
			}
			receiver, err := session.NewReceiver(ctx, "/queues/"+queue, options)
			check(m.t, err)
			check(m.t, receiver.IssueCredit(1))
			d, err := receiver.Receive(ctx, nil)
			check(m.t, err)
			check(m.t, receiver.AcceptMessage(ctx, d))
			check(m.t, receiver.Close(ctx))
			got = []any{d.Properties, d.ApplicationProperties, d.Data, d.Value, d.Footer}
			want = []any{sent.Properties, sent.ApplicationProperties, sent.Data, sent.Value, sent.Footer}
		} else if !strings.HasPrefix(queue, "stream") {
			check(m.t, ch.Qos(1, 0, false))
			deliveries, err := ch.Consume(queue, "one", false, false, false, false, nil)
			check(m.t, err)
			d := <-deliveries
			check(m.t, ch.Cancel("one", false))
			check(m.t, d.Ack(false))
			got, want = []any{amqp.Publishing{Body: d.Body, DeliveryMode: d.DeliveryMode, ReplyTo: d.ReplyTo, Headers: d.Headers}}, []any{message}
		}
		if !reflect.DeepEqual(got, want) {
			m.t.Errorf("message %d of %s is %+v, want %+v", i, queue, got, want)
			return
		}
	}
}

func migrateMixedQueues(m *migration) {
	// RabbitMQ fails to convert these two messages: the decimal header to AMQP 1.0, and the UUID property to AMQP 0-9-1.
	decimal := amqp.Publishing{Body: []byte("d"), Headers: amqp.Table{"price": amqp.Decimal{Scale: 2, Value: 150}}}
	uuid := &amqp10.Message{Data: [][]byte{{1}}, ApplicationProperties: map[string]any{"id": amqp10.UUID{1}}}
	queues := make(map[string][]any)
	for kind, arguments := range map[string]amqp.Table{
		"classic":   nil,
		"quorum":    {"x-queue-type": "quorum"},
		"unlimited": {"x-queue-type": "quorum", "x-delivery-limit": -1, "x-single-active-consumer": true},
		"stream":    {"x-queue-type": "stream"},
	} {
		for name, special := range map[string][]any{"plain": nil, "decimal": {decimal}, "uuid": {uuid}, "both": {decimal, uuid, decimal}} {
			if queue := kind + "-" + name; kind != "stream" || name == "plain" || name == "uuid" {
				queues[queue] = append(append(mixedMessages(), special...), mixedMessages()...)
				m.publishMixed(queue, arguments, queues[queue])
			}
		}
	}
	m.finish(0)
	for queue, messages := range queues {
		m.wantMixed(queue, messages)
	}
}

// The migration inspects messages by reading and requeuing them. That must not reorder a long queue or exceed a message's delivery limit.
func migrateRequeued(m *migration) {
	var long []any
	for i := range 1100 {
		long = append(long, amqp.Publishing{Body: fmt.Append(nil, i)})
	}
	m.publishMixed("long", amqp.Table{"x-queue-type": "quorum"}, long)
	poison := []any{amqp.Publishing{Body: []byte("d"), Headers: amqp.Table{"price": amqp.Decimal{Scale: 2, Value: 150}}}, mixedMessages()[1], long[0]}
	// The test will requeue the first three messages. The message with the decimal header must be the third, because the migration lets any
	// requeued message behind that one overtake it. This is a known limitation, and the migration plan warns about it.
	mixed := append([]any{poison[1], mixedMessages()[0], poison[0]}, mixedMessages()...)
	m.publishMixed("poison", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 2}, poison)
	requeue := func(queue string, n, total int) {
		ch := m.rabbit.Channel(m.vhost)
		check(m.t, ch.Qos(n, 0, false))
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		check(m.t, err)
		for range n {
			<-deliveries
		}
		check(m.t, ch.Close())
		Eventually(m.t, func() error {
			if ready := m.rabbit.Ready(m.vhost, queue); ready != total {
				return fmt.Errorf("%s has %d ready messages", queue, ready)
			}
			return nil
		})
	}
	requeue("long", 1050, len(long))
	requeue("poison", 2, 3)
	requeue("poison", 2, 3)
	m.rabbit.Do("PUT", "operator-policies/"+m.vhost+"/cap", `{"pattern":"^default$","apply-to":"queues","definition":{"max-length":5000000}}`)
	m.publishMixed("default", amqp.Table{"x-queue-type": "quorum"}, mixed)
	for range 20 {
		requeue("default", 3, len(mixed))
	}
	findings := fmt.Sprint(m.finish(0).Plan.Findings)
	if !strings.Contains(findings, "can change their order") || !strings.Contains(findings, "gets an operator policy") {
		m.t.Errorf("got %s, want the order and the policy to be named", findings)
	}
	m.wantMixed("default", mixed)
	var policies []any
	check(m.t, m.rabbit.Request("GET", "operator-policies/"+m.vhost, "", &policies))
	if len(policies) != 1 {
		m.t.Errorf("got %v, want no temporary policy", policies)
	}
	m.wantMixed("long", long)
	m.wantMixed("poison", poison)

	// Warren rejects the first of these two messages, so the migration requeues both. RabbitMQ then drops them for exceeding the delivery
	// limit. The test checks that the migration saved them to files beforehand.
	refused := []any{amqp.Publishing{Body: make([]byte, 100)}, long[0]}
	m.publishMixed("refused", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1}, refused)
	m.warren.Do("PUT", "policies/"+m.vhost+"/small", `{"pattern":"^refused$","definition":{"max-length-bytes":10}}`)
	requeue("refused", 2, 2)
	cmd := m.command("--queues", "refused")
	out, err := cmd.Output()
	files, _ := filepath.Glob(m.state + ".rescued-*/*") // the pattern is valid
	if err == nil || len(files) != 2 || !strings.Contains(string(out), "are saved in") {
		m.t.Errorf("got %v, the files %v and %s, want a failure and 2 saved messages", err, files, out)
	}
}

func migrateTypedBindings(m *migration) {
	values := []any{nil, "undefined", 2.0, int32(3), amqp.Decimal{Scale: 2, Value: 150}, 2.15, []byte{0xff}, "\xfe", []any{nil, 1.0}}
	ch := m.rabbit.Channel(m.vhost)
	check(m.t, ch.ExchangeDeclare("by-account", "x-consistent-hash", true, false, false, false, amqp.Table{"rate": 2.15}))
	for i, value := range values {
		m.rabbit.Declare(m.vhost, fmt.Sprint(i), nil)
		check(m.t, ch.QueueBind(fmt.Sprint(i), "", "amq.headers", false, amqp.Table{"v": value}))
	}
	findings := fmt.Sprint(m.finish(0, "--dry-run").Plan.Findings)
	if !strings.Contains(findings, "assigns most keys to other queues") || !strings.Contains(findings, `argument "rate"`) || strings.Contains(findings, "of binding from") {
		m.t.Errorf("got %s, want the hash exchange and its argument to be named, and no ambiguous binding", findings)
	}
	m.finish(0, "--definitions-only")
	var counts [2][]int
	for side, b := range []*Broker{m.rabbit, m.warren} {
		ch := b.Channel(m.vhost)
		check(m.t, ch.Confirm(false))
		for _, value := range values[1:] {
			confirm, err := ch.PublishWithDeferredConfirm("amq.headers", "", false, false, amqp.Publishing{Headers: amqp.Table{"v": value}})
			check(m.t, err)
			confirm.Wait()
			for i := range values {
				counts[side] = append(counts[side], b.Ready(m.vhost, fmt.Sprint(i)))
			}
		}
	}
	if !reflect.DeepEqual(counts[0], counts[1]) {
		m.t.Errorf("RabbitMQ routes %v, and Warren routes %v", counts[0], counts[1])
	}
}
