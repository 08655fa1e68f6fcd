package promotion

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	chaos "github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/mqttclient"
)

// action is what the consumer of a queue does with a message.
type action int

const (
	noConsumer action = iota
	accept            // acknowledge it
	acceptOld         // acknowledge it only if it is older than the last promotion, so that every promotion finds unfinished tokens
	forward           // publish the token to the next queue, and acknowledge after the confirm
	transact          // do both in a transaction
	deadLetter        // reject it, so that the broker moves it to the next queue
)

// queue is immutable once it is drawn. Its Name is also its routing key on amq.topic.
type queue struct {
	workload.SeamQueue
	action action
	next   *queue // for a queue of tokens
	lossy  bool
}

func (q *queue) brokerName() string {
	if q.Kind == workload.MQTT {
		return mqttstate.QueueName(q.Name)
	}
	return q.Name
}

// topology is the contents of one virtual host.
type topology struct {
	vhost  string
	seams  []*queue // random features, from the seam workload
	tokens []*queue // the path of the tokens; consecutive queues are declared through different nodes
	jobs   *queue   // see jobArguments
}

func drawTopology(rng *rand.Rand, vhost string) *topology {
	t, byName := &topology{vhost: vhost}, map[string]*queue{}
	t.jobs = &queue{SeamQueue: workload.SeamQueue{Name: "jobs", Kind: "classic"}, action: accept}
	for _, drawn := range workload.DrawSeamQueues(rng) {
		if drawn.MirrorOf != "" || drawn.AtMostOnce {
			continue
		}
		q := &queue{SeamQueue: drawn}
		discards := (q.TTL > 0 && q.TTL < time.Hour) || q.MaxLength > 0 || (q.DeliveryLimit > 0 && q.DeliveryLimit < 20)
		target := byName[q.DeadLetterTo]
		q.lossy = discards && (target == nil || target.lossy || target.MaxLength > 0)
		if q.Kind != workload.MQTT && !q.Stream && rng.IntN(3) == 0 {
			q.action = accept
		}
		t.seams, byName[q.Name] = append(t.seams, q), q
	}
	actions := []action{forward, transact, deadLetter}
	rng.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	for i, a := range append(actions, acceptOld) {
		t.tokens = append(t.tokens, &queue{SeamQueue: workload.SeamQueue{Name: fmt.Sprintf("token%c", 'A'+i), Kind: "classic"}, action: a})
	}
	for i, q := range t.tokens[:len(actions)] {
		if q.next = t.tokens[i+1]; q.action == deadLetter {
			q.DeadLetterTo = q.next.Name
		}
	}
	return t
}

func (t *topology) all() []*queue { return slices.Concat(t.tokens, t.seams, []*queue{t.jobs}) }

func (t *topology) String() (text string) {
	for _, q := range t.all() {
		consumer := []string{"none", "acks", "acks old messages", "forwards", "forwards in transactions", "rejects"}[q.action]
		text += fmt.Sprintf("\n  %s/%s: %s %v, consumer: %s", t.vhost, q.Name, q.Kind, q.Definition(""), consumer)
	}
	return text
}

// addVHost creates a virtual host and a user of the same name.
func (s *Site) addVHost(ctx context.Context, vhost string) error {
	if err := s.Insist(ctx, http.MethodPut, "/api/vhosts/"+vhost, struct{}{}); err != nil {
		return err
	}
	if err := s.Insist(ctx, http.MethodPut, "/api/users/"+vhost, map[string]string{"password": "guest", "tags": ""}); err != nil {
		return err
	}
	return errors.Join(s.Permit(ctx, vhost, vhost), s.Permit(ctx, vhost, "guest"))
}

func (t *topology) create(ctx context.Context, s *Site) error {
	if err := s.addVHost(ctx, t.vhost); err != nil {
		return err
	}
	for i, q := range t.all() {
		if err := Retry(ctx, "declare "+q.Name, func(int) error { return t.declare(ctx, s, i, q) }); err != nil {
			return err
		}
	}
	return nil
}

func (t *topology) declare(ctx context.Context, s *Site, node int, q *queue) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	if q.Kind == workload.MQTT {
		return t.subscribe(ctx, s, node, q)
	}
	args := amqp.Table{"x-queue-type": q.Kind}
	if q == t.jobs {
		maps.Copy(args, jobArguments())
	} else if q.ByPolicy {
		policy := map[string]any{"pattern": "^" + q.Name + "$", "apply-to": "queues", "definition": q.Definition("")}
		if err := s.JSON(ctx, node, http.MethodPut, "/api/policies/"+t.vhost+"/"+q.Name, policy, nil); err != nil {
			return err
		}
	} else {
		maps.Copy(args, q.Definition("x-"))
	}
	if q.Priorities && q.Kind == "classic" {
		args["x-max-priority"] = 5
	}
	return s.WithChannel(ctx, node, t.vhost, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(q.Name, true, false, false, false, args); err != nil {
			return err
		}
		return ch.QueueBind(q.Name, q.Name, "amq.topic", false, nil)
	})
}

// subscribe leaves an offline MQTT session with a QoS 1 subscription behind.
func (t *topology) subscribe(ctx context.Context, s *Site, node int, q *queue) error {
	socket, err := s.Dial(ctx, s.Nodes[node%len(s.Nodes)].MQTT)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	client, connect := mqttclient.New(socket, packet.V311), mqttclient.Persistent(q.Name)
	connect.HasUser, connect.User, connect.HasPassword, connect.Password = true, t.vhost+":"+t.vhost, true, "guest"
	if _, err := client.Connect(connect); err != nil {
		return err
	}
	if err := client.Send(mqttclient.Subscribe(q.Name, 1)); err != nil {
		return err
	}
	suback, err := client.Next()
	if err == nil && (suback.Type != packet.SUBACK || suback.Reasons[0].Failed()) {
		err = fmt.Errorf("the subscription got %v", suback)
	}
	return err
}

// checkLedger returns an error unless the queue has a ledger that adds up.
func checkLedger(ctx context.Context, s *Site, node int, vhost, queue string) error {
	var state struct{ Ledger *chaos.Counts }
	if err := s.JSON(ctx, node, http.MethodGet, "/api/queues/"+vhost+"/"+queue, nil, &state); err != nil {
		return err
	}
	c := state.Ledger
	if c == nil {
		return fmt.Errorf("%s reports no ledger", s.Name)
	}
	if c.Stored != c.Held+c.Removed || c.Removed != c.Acknowledged+c.SettledOnPrimary+c.Moved+sum(c.Discarded)+sum(c.DeadLettered) ||
		sum(c.DeadLetters) != sum(c.DeadLettered) {
		return fmt.Errorf("it does not add up on %s: %+v", s.Name, *c)
	}
	return nil
}

func sum(counts map[string]int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}
