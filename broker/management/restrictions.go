package management

// Restrictions disables parts of the HTTP API for network clients. The control socket is exempt.
type Restrictions struct {
	OperatorPolicies bool // forbids reading or changing individual operator policies
	Replicas         bool // forbids adding and removing replicas
	Passwords        bool // accepts only tokens as credentials
}

// operatorPolicies returns the reason for refusing the operator policy routes, or "".
func (x *Restrictions) operatorPolicies() string {
	if !x.OperatorPolicies {
		return ""
	}
	return "Broker settings disallow editing of operator policies."
}

// replicas returns the reason for refusing replica changes, or "".
func (x *Restrictions) replicas() string {
	if !x.Replicas {
		return ""
	}
	return "Broker settings disallow quorum queue replica operations."
}
