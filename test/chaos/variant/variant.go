// Package variant selects the server's options for a campaign from its seed. Most seeds keep the defaults, because users run those.
package variant

import "strconv"

// Variant is a way to place queues in queue groups.
type Variant struct {
	Name string
	// Changed is false for the server's defaults, and the fields below then do not apply.
	Changed        bool
	QueuesPerGroup int
	BalanceQueues  bool
}

// The variants. With the defaults, a campaign's queues fill only one group of each node. The others let a fault hit many groups in use.
var (
	Defaults    = Variant{Name: "the server's defaults"}
	SmallGroups = Variant{Name: "two queues per group", Changed: true, QueuesPerGroup: 2, BalanceQueues: true}
	Spread      = Variant{Name: "spread queues and no balancer", Changed: true}
)

// Of returns the variant of a seed. No other choice of the campaigns has a period of 13, so each variant meets all of them.
func Of(seed uint64) Variant {
	switch seed % 13 {
	case 2, 9:
		return SmallGroups
	case 4, 11:
		return Spread
	}
	return Defaults
}

// Env returns the variables that give a server this variant. Unlike flags, they do not stop a release that lacks the settings.
func (v Variant) Env() []string {
	if !v.Changed {
		return nil
	}
	return []string{"WARREN_QUEUES_PER_GROUP=" + strconv.Itoa(v.QueuesPerGroup), "WARREN_BALANCE_QUEUES=" + strconv.FormatBool(v.BalanceQueues)}
}
