package ldap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"
)

// searcher is a connection to a directory.
type searcher interface {
	Search(*goldap.SearchRequest) (*goldap.SearchResult, error)
}

// queryContext holds the inputs for evaluating a query.
type queryContext struct {
	searcher
	variables map[string]string
	groups    string // search base for nested groups
}

const (
	anyEntry        = "(objectClass=*)" // a filter that every entry matches
	maxNestedGroups = 1000              // limit on a user's nested groups
)

// errNoEntry reports a missing LDAP entry. This is an error, not a false result, because servers also report unreadable entries as missing.
// With a false result, the query "not in the banned group" would admit everyone if that group were unreadable.
var errNoEntry = errors.New("LDAP entry does not exist or is not readable")

// has reports whether the entry at dn matches filter.
func (q *queryContext) has(dn, filter string) result {
	found, err := searchFilter(q, fillDN(dn, q.variables), goldap.ScopeBaseObject, filter)
	if err != nil {
		return result{failed, err}
	}
	return certain(len(found) > 0)
}

// attribute returns the values of an attribute. As in RabbitMQ, it searches the whole subtree of dn, and the last entry that has the
// attribute wins. The name must be spelled as the server spells it.
func (q *queryContext) attribute(dn, name string) operand {
	found, err := searchFilter(q, fillDN(dn, q.variables), goldap.ScopeWholeSubtree, anyEntry, name)
	for _, entry := range slices.Backward(found) {
		for _, a := range entry.Attributes {
			switch {
			case len(a.Values) == 0:
			case a.Name == name:
				return operand{attribute: true, values: a.Values}
			case strings.EqualFold(a.Name, name):
				return operand{attribute: true, intended: a.Values, mistake: misspelled("attribute", name, a.Name)}
			}
		}
	}
	return operand{attribute: true, err: err}
}

// inNested reports whether the user is a direct or indirect member of a group.
func (q *queryContext) inNested(group, member string, scope int) result {
	if q.groups == "" {
		return result{no, errors.New("in_group_nested needs a search base; set auth_ldap.group_lookup_base")}
	}
	group = fillDN(group, q.variables)
	wanted := canonical(group)
	var doubt error
	seen := make(map[string]bool)
	for open := []string{q.variables["user_dn"]}; len(open) > 0; open = open[1:] {
		groups, err := search(q, q.groups, scope, member, open[0])
		if goldap.IsErrorWithCode(err, goldap.LDAPResultReferral) {
			return result{aborted, err}
		}
		doubt = worseError(doubt, err)
		for _, g := range groups {
			switch name := canonical(g.DN); {
			case strings.EqualFold(g.DN, group):
				return certain(true)
			case name == wanted: // RabbitMQ compares the two DNs as text
				return result{no, misspelled("group", group, g.DN)}
			case !seen[name]:
				seen[name] = true
				open = append(open, g.DN)
			}
		}
		if len(seen) > maxNestedGroups {
			return result{no, fmt.Errorf("the user belongs to more than %d LDAP groups", maxNestedGroups)}
		}
	}
	return result{no, doubt}
}

func misspelled(kind, inQuery, onServer string) error {
	return fmt.Errorf("the query spells the %s %q differently from the LDAP server; write %q", kind, inQuery, onServer)
}

// equality returns the LDAP filter (attribute=value).
func equality(attribute, value string) string {
	return "(" + attribute + "=" + goldap.EscapeFilter(value) + ")"
}

// search returns the entries whose attribute equals value.
func search(in searcher, base string, scope int, attribute, value string) ([]*goldap.Entry, error) {
	return searchFilter(in, base, scope, equality(attribute, value))
}

// searchFilter returns the requested attributes of the entries that match filter. If the server truncates the result, searchFilter returns
// both the entries and an error.
func searchFilter(in searcher, base string, scope int, filter string, wanted ...string) ([]*goldap.Entry, error) {
	if wanted == nil {
		wanted = []string{"1.1"} // no attributes (RFC 4511, section 4.5.1.8)
	}
	found, err := in.Search(goldap.NewSearchRequest(base, scope, goldap.DerefAlways, 0, 0, false, filter, wanted, nil))
	switch {
	case goldap.IsErrorWithCode(err, goldap.LDAPResultNoSuchObject):
		return nil, fmt.Errorf("%s: %w", base, errNoEntry)
	case goldap.IsErrorWithCode(err, goldap.LDAPResultSizeLimitExceeded) && found != nil:
		return found.Entries, err
	case err != nil:
		return nil, err
	}
	return found.Entries, nil
}

// canonical normalizes a DN for comparison.
func canonical(dn string) string {
	if parsed, err := goldap.ParseDN(dn); err == nil {
		dn = parsed.String()
	}
	return strings.ToLower(dn)
}
