package topology

import (
	"math"

	"github.com/warrenmq/warren/broker/level"
)

// The runtime parameter components for shovels and federation.
const (
	ShovelComponent   = "shovel"
	UpstreamComponent = "federation-upstream"
)

// IsLink reports whether a parameter of the given component defines a shovel or a federation upstream.
func IsLink(component string) bool {
	return component == ShovelComponent || component == UpstreamComponent
}

// Pause is the reason that a shovel or federation upstream is paused.
type Pause uint8

// Pause reasons. The values are persisted and must not change.
const (
	NotPaused        Pause = iota
	PausedByOperator       // set by the PauseLink command
	PausedByImport         // set by the SetPausedParameter command
	PausedByUpgrade        // the parameter was created below level 3 and had no effect before the upgrade
)

// Link is the state of a shovel or federation upstream. The definition is stored separately, in a Parameter.
type Link struct {
	// Revision increases when the parameter changes its value or is re-created.
	Revision uint64
	Pause    Pause
}

// PauseLink pauses or resumes a shovel or federation upstream. The command is idempotent.
type PauseLink struct {
	VHost, Component, Name string
	Paused                 bool
}

// SetPausedParameter is like SetParameter, but also pauses the shovel or federation upstream. It does nothing if the parameter already has
// this value. A repeated import therefore does not pause a link that an operator has resumed.
type SetPausedParameter struct{ Parameter Parameter }

func (PauseLink) command()          {}
func (SetPausedParameter) command() {}

// RequireLinks returns an error if the cluster level is too low for PauseLink and SetPausedParameter. Older nodes cannot decode these
// commands, so call RequireLinks before proposing them.
func (t *Topology) RequireLinks() error {
	return t.RequireLevel(level.Third, "pausing or resuming a shovel or federation upstream")
}

// Link returns the state of a shovel or federation upstream.
func (t *Topology) Link(vhost, component, name string) (Link, bool) {
	key := parameterKey{vhost, component, name}
	if _, known := t.parameters[key]; !known || !IsLink(component) {
		return Link{}, false
	}
	return t.link(key), true
}

// link returns the state of an existing shovel or upstream. One without an entry in t.links predates level 3 and counts as paused.
func (t *Topology) link(key parameterKey) Link {
	if l, ok := t.links[key]; ok {
		return l
	}
	return Link{Pause: PausedByUpgrade}
}

// HasLinks reports whether there is any shovel or federation upstream.
func (t *Topology) HasLinks() bool { return t.linkCount > 0 }

// reviseLink gives a shovel or federation upstream a new revision. Call it before storing the parameter, because a stored parameter that
// has no Link yet is taken to predate level 3, and would be paused.
func (t *Topology) reviseLink(key parameterKey) {
	if t.level < level.Third || !IsLink(key.component) {
		return
	}
	old, _ := t.Link(key.vhost, key.component, key.name)
	t.linkRevision++
	t.links[key] = Link{Revision: t.linkRevision, Pause: old.Pause}
}

func (t *Topology) setPausedParameter(c SetPausedParameter) (Result, error) {
	if err := t.RequireLinks(); err != nil {
		return Result{}, err
	}
	if !IsLink(c.Parameter.Component) {
		return Result{}, refuse(ErrPreconditionFailed, "a parameter of component '%s' cannot be paused", c.Parameter.Component)
	}
	r, err := t.setParameter(SetParameter(c))
	if l := t.links[c.Parameter.key()]; len(r.Changes) > 0 && l.Pause == NotPaused {
		t.links[c.Parameter.key()] = Link{Revision: l.Revision, Pause: PausedByImport}
	}
	return r, err
}

func (t *Topology) pauseLink(c PauseLink) (Result, error) {
	if err := t.RequireLinks(); err != nil {
		return Result{}, err
	}
	l, known := t.Link(c.VHost, c.Component, c.Name)
	if !known {
		return Result{}, refuse(ErrNotFound, "no %s '%s' in vhost '%s'", c.Component, c.Name, c.VHost)
	}
	pause := NotPaused
	if c.Paused {
		pause = PausedByOperator
	}
	if l.Pause == pause {
		return Result{}, nil
	}
	if l.Revision == 0 {
		t.linkRevision++
		l.Revision = t.linkRevision
	}
	t.links[parameterKey{c.VHost, c.Component, c.Name}] = Link{Revision: l.Revision, Pause: pause}
	return Result{Changes: []Change{{Kind: ParametersChanged, VHost: c.VHost}}}, nil
}

// linksTurnedOn returns the changes to report on reaching level 3: one for each virtual host with a shovel or federation upstream.
func (t *Topology) linksTurnedOn() (changes []Change) {
	for _, p := range t.Parameters() {
		if IsLink(p.Component) && (len(changes) == 0 || changes[len(changes)-1].VHost != p.VHost) {
			changes = append(changes, Change{Kind: ParametersChanged, VHost: p.VHost})
		}
	}
	return changes
}

// appendLinks writes the last section of a snapshot: the state of each shovel and federation upstream, in parameter order. Older releases
// cannot read this section, so it is omitted until a shovel or upstream has been set or resumed at level 3.
func (t *Topology) appendLinks(w *writer, parameters []Parameter) {
	if t.linkRevision == 0 {
		return
	}
	w.uint(t.linkRevision)
	for i := range parameters {
		if p := &parameters[i]; IsLink(p.Component) {
			l := t.link(p.key())
			w.uint(l.Revision)
			w.uint(uint64(l.Pause))
		}
	}
}

func (t *Topology) restoreLinks(r *reader) {
	if r.in.Len() == 0 {
		return
	}
	t.linkRevision = r.uint(math.MaxUint64)
	if t.linkRevision == 0 {
		r.fail("links without a revision")
	}
	for _, p := range t.Parameters() {
		if !IsLink(p.Component) {
			continue
		}
		l := Link{Revision: r.uint(t.linkRevision), Pause: Pause(r.uint(uint64(PausedByUpgrade)))}
		if l.Revision > 0 {
			t.links[p.key()] = l
		} else if l.Pause != PausedByUpgrade {
			r.fail("link without a revision")
		}
	}
}
