package config

import (
	"errors"
	"fmt"
	"slices"
)

// refusals collects what Warren can neither apply nor safely ignore. Each keeps the node from starting, unless the operator waives it.
type refusals struct {
	waived  []string // the value of waived_keys
	found   []refusal
	settled int // how many of found have been reported
	// atCheck has the refusals that Load finds, but leaves to Check, because the loaded settings are worth showing.
	atCheck []refusal
}

// refusal reads as "PLACE: NAME PROBLEM; REMEDY".
type refusal struct{ place, name, problem, remedy string }

func (r refusal) err() error {
	return fmt.Errorf("%s: %s %s; %s. To start without it, add %[2]s to the list waived_keys", r.place, r.name, r.problem, r.remedy)
}

func (r *refusals) rows() []Setting {
	return []Setting{{Keys: "waived_keys waived_keys.$", Flag: "waived-keys", Value: words(&r.waived), Read: items,
		Meaning: "Keys that Warren cannot apply and that should not keep the node from starting, comma separated, by the names in their errors. " +
			"The node runs without them, and logs a warning for each. A key that Warren can apply still applies."}}
}

func (r *refusals) add(one refusal) {
	if !slices.Contains(r.found, one) {
		r.found = append(r.found, one)
	}
}

// settle returns an error for each new refusal, and warns about those that are waived. It must run after waived_keys is loaded.
func (r *refusals) settle(warn func(string, ...any)) error {
	var errs []error
	for i, one := range r.found {
		switch {
		case !slices.Contains(r.waived, one.name):
			errs = append(errs, one.err())
		case i >= r.settled:
			warn("%s: %s %s; it is waived, so the node runs without it", one.place, one.name, one.problem)
		}
	}
	r.settled = len(r.found)
	return errors.Join(errs...)
}

// check is the last call of settle. It also warns about waivers without effect.
func (r *refusals) check(warn func(string, ...any)) error {
	for _, one := range r.atCheck {
		r.add(one)
	}
	for _, name := range r.waived {
		if !slices.ContainsFunc(r.found, func(one refusal) bool { return one.name == name }) {
			warn("waived_keys: %s has no effect, because Warren refuses no key with that name; remove it from the list", name)
		}
	}
	return r.settle(warn)
}
