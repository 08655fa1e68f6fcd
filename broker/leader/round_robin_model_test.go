package leader_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

type modelConsumer struct {
	sub      uint64
	priority int32
	color    string // "" selects every message
	credit   int
}

// roundRobinModel assigns messages by scanning all consumers.
type roundRobinModel struct {
	consumers []*modelConsumer
	turn      int
	ready     []string
}

// pass returns the deliveries of one pass. Each priority has its own rounds. With filters, all priorities start at the same consumer.
func (m *roundRobinModel) pass() (deliveries []string) {
	start, filters := m.turn, slices.ContainsFunc(m.consumers, func(c *modelConsumer) bool { return c.color != "" })
	for priority := int32(2); priority >= 0; priority-- {
		if !filters {
			start = m.turn
		}
		for i, idle := start, 0; idle < len(m.consumers); i, idle = (i+1)%len(m.consumers), idle+1 {
			c := m.consumers[i]
			at := slices.IndexFunc(m.ready, func(body string) bool { return strings.HasPrefix(body, c.color) })
			if c.priority == priority && c.credit > 0 && at >= 0 {
				deliveries = append(deliveries, fmt.Sprintf("%d:%s", c.sub, m.ready[at]))
				m.ready, m.turn, idle = slices.Delete(m.ready, at, at+1), (i+1)%len(m.consumers), -1
				c.credit--
			}
		}
	}
	return deliveries
}

func TestRoundRobinAgainstAModel(t *testing.T) {
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			g, rng, m := newEdgeRig(t, nil, queue.Settings{}), rand.New(rand.NewPCG(seed, 3)), new(roundRobinModel)
			for step := range uint64(500) {
				switch n, i := rng.IntN(10), rng.IntN(max(len(m.consumers), 1)); {
				case len(m.consumers) == 0 || (n < 2 && len(m.consumers) < 12):
					c := &modelConsumer{step + 1, rng.Int32N(3), []string{"", "r", "b"}[rng.IntN(3)*int(seed%2)], rng.IntN(3)}
					m.consumers = append(m.consumers, c)
					asked := leader.Consumer{Messages: c.credit, Bytes: 1 << 40, Priority: c.priority, NoAck: true}
					if c.color != "" {
						asked.Filter = fmt.Sprintf("color = '%s'", c.color)
					}
					g.do(subscription(c.sub, asked))
				case n < 3:
					g.do(leader.Release{Sub: m.consumers[i].sub})
					m.consumers = slices.Delete(m.consumers, i, i+1)
					if i < m.turn {
						m.turn--
					}
					m.turn %= max(len(m.consumers), 1)
				case n < 8:
					m.consumers[i].credit++
					g.do(leader.Credit{Sub: m.consumers[i].sub, Messages: 1})
				default:
					first := len(m.ready)
					for j := range 1 + rng.IntN(4) {
						m.ready = append(m.ready, fmt.Sprintf("%c%d.%d", "rb"[rng.IntN(2)], step, j))
					}
					g.send(colored(t, strings.Join(m.ready[first:], " "))...)
				}
				order := func(list []string) []string { return slices.Sorted(slices.Values(list)) }
				want(t, fmt.Sprintf("seed %d, step %d", seed, step), order(g.deliveries()), order(m.pass())...)
			}
		})
	}
}

func TestConsumersWithTheSameFilterReadEachMessageOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{})
		log := g.countReads()
		for sub := range uint64(100) {
			g.consumeFiltered(sub+1, 10, "color = 'r'")
		}
		g.send(colored(t, "r")...) // waits for the mark, and is read again
		g.deliveries()
		log.reads.Store(0)
		g.send(colored(t, strings.Repeat("b r ", 50))...)
		if got := g.deliveries(); len(got) != 50 || log.reads.Load() != 100 {
			t.Errorf("%d deliveries after %d reads of 100 messages", len(got), log.reads.Load())
		}
	})
}
