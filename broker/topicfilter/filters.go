package topicfilter

import "strings"

// Filters maps valid topic filters to values and finds the filters that match a topic. The zero value is
// empty. Concurrent reads are safe; a write needs exclusive access.
type Filters[V any] struct {
	root  filterNode[V]
	count int
}

// filterNode is one level of a filter. Wildcards are children named "+" and "#".
type filterNode[V any] struct {
	children map[string]*filterNode[V]
	value    V
	set      bool
}

// Len returns the number of filters.
func (t *Filters[V]) Len() int { return t.count }

// Get returns the value of a filter.
func (t *Filters[V]) Get(filter string) (v V, ok bool) {
	n := &t.root
	for level := range strings.SplitSeq(filter, "/") {
		if n = n.children[level]; n == nil {
			return v, false
		}
	}
	return n.value, n.set
}

// Set adds a filter or replaces its value.
func (t *Filters[V]) Set(filter string, v V) {
	n := &t.root
	for level := range strings.SplitSeq(filter, "/") {
		child := n.children[level]
		if child == nil {
			if n.children == nil {
				n.children = make(map[string]*filterNode[V])
			}
			if len(filter) > MaxLength { // the node can outlive the filter, and a substring would keep all of it in memory
				level = strings.Clone(level)
			}
			child = new(filterNode[V])
			n.children[level] = child
		}
		n = child
	}
	if !n.set {
		t.count++
	}
	n.value, n.set = v, true
}

// Delete removes a filter if it exists.
func (t *Filters[V]) Delete(filter string) {
	if t.root.delete(filter) {
		t.count--
	}
}

func (n *filterNode[V]) delete(filter string) (found bool) {
	level, rest, more := strings.Cut(filter, "/")
	child := n.children[level]
	switch {
	case child == nil:
		return false
	case more:
		found = child.delete(rest)
	default:
		found = child.set
		*child = filterNode[V]{children: child.children}
	}
	if !child.set && len(child.children) == 0 {
		delete(n.children, level)
	}
	return found
}

// Match calls visit once for each filter that matches topic. visit must not change t.
func (t *Filters[V]) Match(topic string, visit func(V)) {
	t.root.match(topic, !isSystem(topic), visit)
}

func (n *filterNode[V]) match(topic string, wildcards bool, visit func(V)) {
	level, rest, more := strings.Cut(topic, "/")
	var next [2]*filterNode[V]
	if level != "+" && level != "#" { // other protocols allow a literal + or # in a topic; looking it up here would visit the wildcard child twice
		next[0] = n.children[level]
	}
	if wildcards {
		n.children["#"].report(visit)
		next[1] = n.children["+"]
	}
	for _, child := range next {
		switch {
		case child == nil:
		case more:
			child.match(rest, true, visit)
		default:
			child.report(visit)
			child.children["#"].report(visit)
		}
	}
}

func (n *filterNode[V]) report(visit func(V)) {
	if n != nil && n.set {
		visit(n.value)
	}
}
