package management

// Restrictions are what the HTTP API refuses everybody who comes over a network. Whoever may open the control socket
// may do it all the same.
type Restrictions struct {
	OperatorPolicies bool // are neither shown one by one nor changed
	Replicas         bool // of queues are not placed
	Passwords        bool // count for nothing, only tokens do
}

// operatorPolicies says why these are closed to all; "": they are not.
func (x *Restrictions) operatorPolicies() string {
	if !x.OperatorPolicies {
		return ""
	}
	return "Broker settings disallow editing of operator policies."
}

// replicas says why changes of them are closed to all; "": they are not.
func (x *Restrictions) replicas() string {
	if !x.Replicas {
		return ""
	}
	return "Broker settings disallow quorum queue replica operations."
}
