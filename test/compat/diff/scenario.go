package diff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Kind is the kind of queue that Channel.Queue declares.
type Kind string

// Queue kinds. RealQuorum must behave like a RabbitMQ quorum queue. Every other kind must behave like a durable classic queue on RabbitMQ.
const (
	Classic    Kind = "classic"     // durable: replicated on Warren
	Quorum     Kind = "quorum"      // durable with x-queue-type=quorum
	Transient  Kind = "transient"   // neither durable nor exclusive; kept in memory on one node
	Exclusive  Kind = "exclusive"   // owned by one connection
	RealQuorum Kind = "real quorum" // like Quorum, but compared with a RabbitMQ quorum queue
)

// Everywhere returns the queue kinds that any connection can use: Classic, Quorum and Transient.
func Everywhere() []Kind { return []Kind{Classic, Quorum, Transient} }

// away reports whether the test puts the queue's leader and the declaring client on different nodes.
func (k Kind) away() bool { return k == Quorum || k == RealQuorum || k == Transient }

// reference returns the queue kind to use on RabbitMQ for comparison with k.
func (k Kind) reference() Kind {
	if k == RealQuorum {
		return RealQuorum
	}
	return Classic
}

// Scenario is a short sequence of AMQP operations. It must produce the same transcript on RabbitMQ and on Warren.
type Scenario struct {
	// Name has the form "<compatibility row IDs>/<description>", as in "E2/durable differs" or "D9,G2/an alternate exchange satisfies
	// mandatory".
	Name string
	Run  func(*S)

	// Kinds lists the queue kinds to test on Warren. The default is Classic.
	Kinds []Kind

	// Delta lists the expected differences in the format of the test's failure output: "- " marks RabbitMQ 3.10's lines and
	// "+ " marks Warren's.
	Delta string
	// Want is Warren's complete transcript, for features that RabbitMQ 3.10 lacks. If it is set, the scenario does not
	// run on RabbitMQ.
	Want string
	// Upgrade rewrites a RabbitMQ 3.10 line to its 4.x form, or returns "" to drop it. Use it when many scenarios would
	// need the same Delta.
	Upgrade func(line string) string
	// Source cites the evidence for Delta, Want or Upgrade: a file and line in the RabbitMQ 4.x source, or a document.
	Source string
	// Differs is set if Warren deliberately differs from both RabbitMQ 3.10 and 4.x. It names the compatibility row that justifies Delta or
	// Want.
	Differs string

	// Counters adds the delivery count headers to the transcript. They are hidden by default, because they depend on the queue kind.
	Counters bool

	Limit time.Duration // timeout per run on RabbitMQ, by default 30 s
	Alone bool          // do not run concurrently with other scenarios (alarms, node limits)
	// Faults must be set if the scenario kills nodes. The scenario then runs on a separate cluster and must also set Want.
	Faults bool
}

// Rows returns the IDs of the compatibility rows that the scenario covers.
func (sc *Scenario) Rows() []string {
	rows, _, _ := strings.Cut(sc.Name, "/")
	return strings.Split(rows, ",")
}

// Check validates the scenario's fields.
func (sc *Scenario) Check() error {
	rows, title, ok := strings.Cut(sc.Name, "/")
	special := sc.Delta != "" || sc.Want != "" || sc.Upgrade != nil
	switch {
	case !ok || rows == "" || title == "" || strings.Contains(title, "/"):
		return fmt.Errorf("%q: a name is rows, one slash, a sentence", sc.Name)
	case sc.Run == nil:
		return fmt.Errorf("%q has no program", sc.Name)
	case sc.Faults && sc.Want == "":
		return fmt.Errorf("%q kills nodes, and has no Want: RabbitMQ has but one", sc.Name)
	case (sc.Delta != "" || sc.Upgrade != nil) && sc.Want != "":
		return fmt.Errorf("%q has a Want beside a Delta or Upgrade", sc.Name)
	case special && sc.Source == "" && sc.Differs == "":
		return fmt.Errorf("%q expects something else than RabbitMQ 3.10 does, and names neither Source nor Differs", sc.Name)
	case !special && (sc.Source != "" || sc.Differs != ""):
		return fmt.Errorf("%q names a Source or a difference, and expects what RabbitMQ does", sc.Name)
	}
	return nil
}

func (sc *Scenario) kinds() []Kind {
	if len(sc.Kinds) == 0 {
		return []Kind{Classic}
	}
	return sc.Kinds
}

// referenceKinds lists the queue kinds to test on RabbitMQ.
func (sc *Scenario) referenceKinds() (kinds []Kind) {
	if sc.Want != "" {
		return nil
	}
	for _, k := range sc.kinds() {
		if !slices.Contains(kinds, k.reference()) {
			kinds = append(kinds, k.reference())
		}
	}
	return kinds
}

// limit returns the timeout for a run. On Warren, it only guards against a hang. On RabbitMQ, some scenarios record that it expires.
func (sc *Scenario) limit(b *Broker) time.Duration {
	if b.warren != nil {
		return 8 * time.Minute
	}
	return cmp.Or(sc.Limit, 30*time.Second)
}
