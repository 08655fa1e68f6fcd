// Package api provides the code shared by all HTTP API resources: route declarations, authentication and authorization, request parsing,
// lists and errors. It serves no route itself.
package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/standby"
)

const get, put, post, del = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete

// Route is an entry in a resource's route table. It declares a handler's access rules, input and output. The Gate enforces these
// declarations, and the OpenAPI document is generated from them.
type Route struct {
	Match     string     // a method and one or more path patterns, separated by spaces
	Tag       Tag        // required
	VHost     vhostCheck // required if a pattern has {vhost}
	MustExist bool       // respond with 404 unless the virtual host and the user in the path exist
	Closed    string     // if not "", the route is restricted to the control socket, and this text gives the reason
	DryRun    dryRunMode // required unless the method is GET
	Cost      Cost
	// Unreserved exempts a read of Total cost from the Gate's reservation, because it needs little memory or charges the budget itself.
	Unreserved bool
	Handler    Handler

	Query    string // names of the query parameters
	Body     string // fields of the JSON body as name:type; required fields end in !
	Selects  bool   // the body selects the operation's targets and must be validated strictly
	Form     string // media type of the request body, if it is not JSON
	Response any    // an example value whose Go type describes the 200 response body; nil if there is no body
	Media    string // media type of the response, if it is not JSON
	Creates  bool   // the handler calls CheckNew, so a request may have the header If-None-Match: *
	Async    bool   // the operation continues after the response

	Nested map[string]string // for an object in Body, the names of its fields, separated by spaces
}

// Groups of query parameters, for Route.Query.
const (
	Listing  = "columns sort sort_reverse page page_size name use_regex "
	Sampling = "lengths_age lengths_incr msg_rates_age msg_rates_incr data_rates_age data_rates_incr node_stats_age node_stats_incr "
	Browsing = "after limit truncate state encoding routing_key header text death_reason death_queue header_group"
)

// Endpoint is one method and path pattern of a Route.
type Endpoint struct {
	Method, Pattern string
	Route
}

// Tag is the user tag that a route requires. The zero value is invalid.
type Tag int

// The values of Route.Tag. An administrator passes every check except Standby.
const (
	Anyone     Tag = iota + 1 // including unauthenticated clients
	LoggingIn                 // the credentials are in the body, and the handler checks them
	Management                // any user tag that grants API access
	Policymaker
	Owner // the user named in the path; other users need "monitoring" to read and "administrator" to delete
	Monitoring
	Administrator
	Standby // the peer cluster of a warm standby; this user tag grants nothing else
)

// vhostCheck specifies how to check the caller's access to the virtual host in the URL path. Routes with {vhost} in their pattern must set
// a nonzero value.
type vhostCheck int

// The values of Route.VHost.
const (
	VHostAccess    vhostCheck = iota + 1 // the caller needs access to the virtual host
	VHostOrMonitor                       // the caller needs access or the monitoring tag
	VHostOrEmpty                         // a caller without access gets an empty list, as in RabbitMQ's shovel listing
	AnyVHost                             // no check, because the caller can get the same data from the variant of the route that covers all vhosts
)

// dryRunMode specifies how a route serves a dry run. A client requests one with dryrun.Path, or with the field dry_run if Route.Body has it.
type dryRunMode int

// The values of Route.DryRun.
const (
	AccessOnly dryRunMode = iota + 1 // the dry run ends after the Gate's checks
	Sandboxed                        // the handler runs too; each of its effects must go through a stand-in, or follow a check of dryrun.Active
)

func (e *Endpoint) validate() error {
	switch {
	case e.Tag == 0:
		return fmt.Errorf("route %s %s declares no tag", e.Method, e.Pattern)
	case e.Tag != Administrator && strings.Contains(e.Query+e.Body, "vhost"): // the Gate checks only a virtual host in the path
		return fmt.Errorf("route %s %s takes a virtual host in its query or body, which only an administrator route may do", e.Method, e.Pattern)
	case e.Method != get && e.DryRun == 0:
		return fmt.Errorf("route %s %s declares no dry run", e.Method, e.Pattern)
	case !strings.Contains(e.Pattern, "{vhost}"):
	case e.VHost == 0:
		return fmt.Errorf("route %s %s declares no virtual host check", e.Method, e.Pattern)
	case e.Tag <= LoggingIn:
		return fmt.Errorf("route %s %s needs a login to check its virtual host", e.Method, e.Pattern)
	}
	return nil
}

// revealsVHost reports whether the route's responses show a caller without access whether the virtual host in the path exists. MustExist does
// not show it if the path names another object, because a 404 could be about either.
func (x *Route) revealsVHost(p Params) bool {
	objects := len(p)
	if _, filters := p["pattern"]; filters {
		objects--
	}
	return x.VHost == VHostAccess || x.VHost == VHostOrMonitor || (x.MustExist && objects == 1)
}

// refusal returns the code and the reason why an authenticated caller may not use the route, or "". A nonexistent virtual host is not a
// reason, so that the caller gets 404 instead of 401.
func (x *Route) refusal(defs Catalog, c *Caller, method string, p Params) (errcode.Code, string) {
	vhost, named := p["vhost"]
	exempt := x.VHost == AnyVHost || x.VHost == VHostOrEmpty || (x.VHost == VHostOrMonitor && c.CanMonitor())
	denied := named && !exempt && defs.HasVHost(vhost) && !c.CanAccess(vhost)
	switch {
	case x.Tag == Standby && !slices.Contains(c.Tags, standby.Tag):
		return errcode.MissingTag, `the standby link needs a user with the tag "standby"; create one on the primary with ` +
			`"warrenctl add_user NAME" and "warrenctl set_user_tags NAME standby", and give it to follow`
	case x.Tag == Administrator && !c.IsAdministrator():
		return errcode.MissingTag, "Not administrator user"
	case x.Tag == Monitoring && !c.CanMonitor():
		return errcode.MissingTag, "Not monitor user"
	case x.Tag == Policymaker && !c.canSetPolicy(), x.Tag == Owner && !c.CanActOn(p["user"], method):
		return errcode.MissingTag, "User not authorised to access object"
	case x.Tag == Policymaker && denied:
		return errcode.AccessRefused, "User not authorised to access object"
	case denied:
		return errcode.AccessRefused, "User not authorised to access virtual host"
	}
	return "", ""
}
