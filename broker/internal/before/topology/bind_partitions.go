package topology

import (
	"math"

	"github.com/warrenmq/warren/broker/level"
)

// BindPartitions makes a super stream of existing streams. It declares a direct exchange and adds its bindings, either all or none, for
// the same reason as CreateSuperStream. The exchange and some of the bindings may exist already. The command needs level 5.
type BindPartitions struct {
	Declare  DeclareExchange
	Bindings []Binding // in the exchange's virtual host
}

func (BindPartitions) command() {}

// Steps returns the commands that c consists of.
func (c BindPartitions) Steps() []Command {
	steps := []Command{c.Declare}
	for _, b := range c.Bindings {
		steps = append(steps, Bind{Binding: b})
	}
	return steps
}

func (t *Topology) bindPartitions(c BindPartitions) (Result, error) {
	if err := t.RequireLevel(level.Fifth, "binding the partitions of a super stream in one step"); err != nil {
		return Result{}, err
	}
	x := &c.Declare.Exchange
	if x.Type != Direct {
		return Result{}, CheckSuperStream(x, nil)
	}
	changes, err := t.applyAll(c.Steps())
	if err != nil {
		return Result{}, err
	}
	return Result{Exchange: t.Exchange(x.VHost, x.Name), Created: len(changes) > 0, Changes: changes}, nil
}

func (w *writer) bindPartitions(c BindPartitions) {
	w.begin(kindBindPartitions, c.Declare.Exchange.VHost)
	w.exchange(&c.Declare.Exchange)
	w.uint(c.Declare.Max)
	w.bool(c.Declare.Legacy)
	w.uint(uint64(len(c.Bindings)))
	for i := range c.Bindings {
		w.binding(&c.Bindings[i])
	}
}

func (r *reader) bindPartitions() BindPartitions {
	c := BindPartitions{Declare: DeclareExchange{Exchange: r.exchange(r.string()), Max: r.uint(math.MaxUint64), Legacy: r.bool()}}
	for n := r.count(); n > 0 && r.err == nil; n-- {
		c.Bindings = append(c.Bindings, r.binding(c.Declare.Exchange.VHost))
	}
	return c
}
