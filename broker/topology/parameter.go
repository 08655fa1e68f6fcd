package topology

import (
	"cmp"
	"slices"
)

// Parameter is a runtime parameter: a JSON value that clients, plugins and tools store with the definitions. Topology
// does not interpret the value. Shovels and federation upstreams also have a Link.
type Parameter struct {
	VHost     string // "" for a global parameter
	Component string // "" for a global parameter
	Name      string
	Value     any // allows the same Go types as the values in a policy definition
}

type parameterKey struct{ vhost, component, name string }

func (p *Parameter) key() parameterKey { return parameterKey{p.VHost, p.Component, p.Name} }

func (k parameterKey) less(other parameterKey) bool {
	return cmp.Or(cmp.Compare(k.vhost, other.vhost), cmp.Compare(k.component, other.component), cmp.Compare(k.name, other.name)) < 0
}

// keepParameter adds or replaces a parameter.
func (t *Topology) keepParameter(p Parameter) {
	t.parameters[p.key()] = p
	if _, replaced := t.parameterKeys.ReplaceOrInsert(p.key()); !replaced && IsLink(p.Component) {
		t.linkCount++
	}
}

// forgetParameter removes an existing parameter.
func (t *Topology) forgetParameter(key parameterKey) {
	delete(t.parameters, key)
	delete(t.links, key)
	t.parameterKeys.Delete(key)
	if IsLink(key.component) {
		t.linkCount--
	}
}

func (t *Topology) setParameter(c SetParameter) (Result, error) {
	p := c.Parameter
	if err := t.hasScope(p.VHost); err != nil {
		return Result{}, err
	}
	if p.Name == "" || (p.VHost == "") != (p.Component == "") {
		return Result{}, refuse(ErrPreconditionFailed, "a parameter needs a name, and one of a vhost a component")
	}
	if !valid(p.Value, 0) {
		return Result{}, refuse(ErrPreconditionFailed, "parameter '%s' has a value that is no JSON", p.Name)
	}
	if old, known := t.parameters[p.key()]; known && sameJSON(old.Value, p.Value) {
		return Result{}, nil
	}
	t.reviseLink(p.key())
	t.keepParameter(p)
	return Result{Changes: []Change{{Kind: ParametersChanged, VHost: p.VHost}}}, nil
}

func (t *Topology) clearParameter(c ClearParameter) (Result, error) {
	if err := t.hasScope(c.VHost); err != nil {
		return Result{}, err
	}
	key := parameterKey{c.VHost, c.Component, c.Name}
	if _, known := t.parameters[key]; !known {
		return Result{}, refuse(ErrNotFound, "Parameter does not exist")
	}
	t.forgetParameter(key)
	return Result{Changes: []Change{{Kind: ParametersChanged, VHost: c.VHost}}}, nil
}

func (t *Topology) hasScope(vhost string) error {
	if vhost == "" {
		return nil
	}
	_, err := t.vhost(vhost)
	return err
}

// sameJSON reports whether two JSON values are identical. It distinguishes 1 from 1.0, because they are displayed differently.
func sameJSON(a, b any) bool {
	v, w := writer{}, writer{}
	v.value(a)
	w.value(b)
	return string(v.buf) == string(w.buf)
}

// Parameters lists all parameters, sorted by vhost, component and name. Global parameters come first. The caller must not modify any Value.
func (t *Topology) Parameters() []Parameter {
	list := slices.Grow([]Parameter(nil), len(t.parameters))
	for key := range t.parameterKeys.Ascend {
		list = append(list, t.parameters[key])
	}
	return list
}

// ParametersIn is like Parameters, for one virtual host. The empty name selects the global parameters.
func (t *Topology) ParametersIn(vhost string) (list []Parameter) {
	t.parameterKeys.AscendGreaterOrEqual(parameterKey{vhost: vhost}, func(key parameterKey) bool {
		if key.vhost != vhost {
			return false
		}
		list = append(list, t.parameters[key])
		return true
	})
	return list
}

// Parameter finds a parameter.
func (t *Topology) Parameter(vhost, component, name string) (Parameter, bool) {
	p, ok := t.parameters[parameterKey{vhost, component, name}]
	return p, ok
}

// ClusterName returns the value of the cluster_name parameter, falling back to the configured name.
func (t *Topology) ClusterName(configured string) string {
	p, _ := t.Parameter("", "", "cluster_name")
	if name, named := p.Value.(string); named {
		return name
	}
	return configured
}

func (t *Topology) forgetParameters(vhost string) {
	list := t.ParametersIn(vhost)
	for i := range list {
		t.forgetParameter(list[i].key())
	}
	t.work += uint64(len(list))
}

func (w *writer) parameter(p *Parameter) {
	w.string(p.VHost)
	w.string(p.Component)
	w.string(p.Name)
	w.value(p.Value)
}

func (r *reader) parameter() Parameter {
	return Parameter{VHost: r.string(), Component: r.string(), Name: r.string(), Value: r.value(0)}
}

func (t *Topology) restoreParameters(r *reader) {
	for range r.count() {
		p := r.parameter()
		if _, twice := t.parameters[p.key()]; twice || t.hasScope(p.VHost) != nil {
			r.fail("parameter twice or without its vhost")
			return
		}
		t.keepParameter(p)
	}
}
