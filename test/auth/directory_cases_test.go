//go:build system

package auth

import (
	"fmt"
	"strings"
)

// decision is the expected outcome of an operation.
type decision int

const (
	refused      decision = iota // by both brokers
	admitted                     // by both brokers
	onlyRabbitMQ                 // Warren deliberately refuses, because the result depends on a missing entry or on a mistake in the query
)

// Parts of queries. For anna, they are true, false and an error.
const (
	member    = `{in_group, "cn=users,` + groups + `"}`
	notMember = `{in_group, "cn=monitoring,` + groups + `"}`
	noGroup   = `{in_group, "cn=none,` + groups + `"}`
)

func not(query string) string        { return "{'not', " + query + "}" }
func allOf(queries ...string) string { return "{'and', [" + strings.Join(queries, ", ") + "]}" }
func anyOf(queries ...string) string { return "{'or', [" + strings.Join(queries, ", ") + "]}" }

// queryForms has the decisions for anna on each form of query, and on its negation.
var queryForms = []struct {
	query          string
	plain, negated decision
}{
	{`{constant, true}`, admitted, refused},
	{`{constant, false}`, refused, admitted},
	{`{exists, "cn=${username},` + people + `"}`, admitted, refused},
	{`{exists, "cn=none,` + people + `"}`, refused, refused},
	{`{exists, "not a DN"}`, refused, refused},

	{member, admitted, refused},
	{notMember, refused, admitted},
	{noGroup, refused, refused},
	{`{in_group, <<"CN=Users, ` + groups + `">>, <<"MEMBER">>}`, admitted, refused},
	{`{in_group, "cn=users,` + groups + `", "uniqueMember"}`, refused, admitted},
	{`{in_group, "cn=alias,dc=example,dc=com"}`, admitted, refused},
	{`{in_group_nested, "CN=Monitoring,` + groups + `"}`, admitted, refused},
	{`{in_group_nested, "cn=monitoring,` + groups + `", "member", single_level}`, admitted, refused},
	{`{in_group_nested, "cn=monitoring,` + groups + `", "uniqueMember"}`, refused, admitted},
	{`{in_group_nested, "cn=none,` + groups + `"}`, refused, admitted},
	{`{in_group_nested, "cn=monitoring, ` + groups + `"}`, refused, onlyRabbitMQ},

	{allOf(), admitted, refused},
	{anyOf(), refused, admitted},
	{allOf(member, notMember), refused, admitted},
	{allOf(member, noGroup), refused, refused},
	{allOf(noGroup, member), refused, onlyRabbitMQ},
	{allOf(noGroup, notMember), refused, admitted},
	{allOf(not(noGroup), notMember), refused, refused},
	{anyOf(noGroup, member), admitted, refused},
	{anyOf(notMember, noGroup), refused, refused},
	{anyOf(noGroup, notMember), refused, onlyRabbitMQ},
	{anyOf(not(noGroup), member), refused, refused},
	{anyOf(member, not(noGroup)), admitted, refused},
	{anyOf(allOf(noGroup, not(noGroup)), member), admitted, refused},
	{anyOf(not(`{for, []}`), member), refused, refused},
	{anyOf(not(`{equals, {attribute, "cn=none,`+people+`", "sn"}, "a"}`), member), admitted, refused},
	{anyOf(`{match, "a", "("}`, member), refused, refused},

	{`{equals, "${username}", {string, <<"anna">>}}`, admitted, refused},
	{`{equals, "${username}", "Anna"}`, refused, admitted},
	{`{equals, "${username}", <<"anna">>}`, refused, onlyRabbitMQ},
	{`{equals, {attribute, "${user_dn}", <<"title">>}, "chief"}`, refused, onlyRabbitMQ},
	{`{equals, {attribute, "cn=bert,` + people + `", "sn"}, {string, <<"Bär">>}}`, admitted, refused},
	{`{equals, "", []}`, admitted, refused},
	{`{equals, "${ad_user}${client_id}", ""}`, refused, admitted},
	{`{equals, {attribute, "${user_dn}", "title"}, "chief"}`, admitted, refused},
	{`{equals, {attribute, "${user_dn}", "Title"}, "chief"}`, refused, onlyRabbitMQ},
	{`{equals, {attribute, "${user_dn}", "Title"}, "clerk"}`, refused, admitted},
	{`{equals, {attribute, "${user_dn}", "mobile"}, ""}`, refused, admitted},
	{`{equals, {attribute, "${user_dn}", "mobile"}, {attribute, "${user_dn}", "pager"}}`, refused, admitted},
	{`{equals, {attribute, "cn=none,` + people + `", "sn"}, "a"}`, refused, onlyRabbitMQ},
	{`{equals, "^orders-", {attribute, "${user_dn}", "description"}}`, admitted, refused},
	{`{equals, {attribute, "${user_dn}", "description"}, {attribute, "${user_dn}", "description"}}`, admitted, refused},
	{`{equals, {attribute, "cn=bert,` + people + `", "mail"}, ""}`, admitted, refused},
	{`{equals, {attribute, "cn=bert,` + people + `", "sn"}, "Bär"}`, admitted, refused},
	{`{equals, {attribute, "cn=bert,` + people + `", "sn"}, "B\303\244r"}`, admitted, refused},
	{`{equals, {attribute, "` + people + `", "title"}, "chief"}`, admitted, refused},
	{`{equals, {attribute, "cn=sales,` + groups + `", "description"}, "parent"}`, refused, admitted},

	{`{match, "anna-1", "^${username}-\\d$"}`, admitted, refused},
	{`{match, "anna-1", "^${username}-\d$"}`, refused, admitted},
	{`{match, "", ""}`, admitted, refused},
	{`{match, "orders-1", {attribute, "${user_dn}", "description"}}`, admitted, refused},
	{`{match, "stock-1", {attribute, "${user_dn}", "description"}}`, refused, admitted},
	{`{match, {attribute, "${user_dn}", "description"}, "orders"}`, admitted, refused},
	{`{match, {attribute, "${user_dn}", "objectClass"}, ""}`, refused, admitted},
	{`{match, {attribute, "${user_dn}", "description"}, {attribute, "${user_dn}", "description"}}`, refused, admitted},
	{`{match, {attribute, "${user_dn}", "mobile"}, ".*"}`, refused, admitted},
	{`{match, {attribute, "cn=bert,` + people + `", "mail"}, ".*"}`, refused, admitted},
	{`{match, "a", {attribute, "cn=bert,` + people + `", "mail"}}`, refused, admitted},

	{`{for, [{username, <<"bert">>, {constant, false}}, {username, <<"anna">>, {constant, true}}]}`, admitted, refused},
	{`{for, [{user_dn, "cn=anna,` + people + `", {constant, true}}]}`, admitted, refused},
	{`{for, [{username, <<"bert">>, {constant, true}}]}`, refused, refused},
	{`{for, [{username, "anna", {constant, true}}]}`, refused, refused},
	{`{for, [{user_dn, <<"cn=anna,` + people + `">>, {constant, true}}]}`, refused, refused},
	{`{for, [{username, anna, {constant, true}}]}`, refused, refused},
	{`{for, [{username, anna, {constant, false}}, {username, <<"anna">>, {constant, true}}]}`, onlyRabbitMQ, refused},
	{`{for, [{username, anna, {constant, true}}, {username, <<"anna">>, {constant, true}}]}`, admitted, refused},
	{`{for, [{permission, "configure", {constant, true}}, {permission, "read", {constant, true}}]}`, refused, refused},
	{`{for, [{client_id, <<"a">>, {constant, true}}, {username, <<"anna">>, {constant, true}}]}`, refused, refused},
}

// withForms returns a query that runs a row of queryForms if the variable has a value such as form-3 or form-3-negated.
func withForms(variable, otherwise string) string {
	var branches []string
	for i, form := range queryForms {
		branches = append(branches, fmt.Sprintf(`{%s, <<"form-%d">>, %s}, {%[1]s, <<"form-%[2]d-negated">>, %[4]s}`, variable, i, form.query, not(form.query)))
	}
	isForm := `{match, "${` + variable + `}", "^form-"}`
	return anyOf(allOf(isForm, "{for, ["+strings.Join(branches, ",\n")+"]}"), allOf(not(isForm), otherwise))
}

// accessVHosts are the virtual hosts that accessQueries names, apart from the default one.
var accessVHosts = []string{"users", "sales", "local", "remote", "blank", "devices", "unlisted"}

// accessQueries returns the four queries as entries of advanced.config.
func accessQueries() string {
	const inVHostGroup = `{in_group, "cn=${vhost},` + groups + `", "uniqueMember"}`
	vhost := `{for, [
		{username, <<"root">>, {constant, true}},
		{vhost, <<"/">>, {'not', {equals, "${client_id}", "stolen"}}},
		{vhost, <<"users">>, {in_group, "cn=${vhost},` + groups + `"}},
		{vhost, <<"sales">>, ` + inVHostGroup + `},
		{vhost, <<"local">>, {for, [{peeraddr, {127,0,0,1}, {constant, true}}]}},
		{vhost, <<"remote">>, {for, [{peeraddr, {0,0,0,0,0,0,0,1}, {constant, true}}]}},
		{vhost, <<"blank">>, {'not', {equals, "${peeraddr}", ""}}},
		{vhost, <<"devices">>, {match, "${client_id}", "^${username}-"}}]}`
	resource := withForms("name", `{for, [
		{resource, queue, {match, "${name}", "^(${username}-|amq\\.gen)"}},
		{name, <<"amq.default">>, `+member+`},
		{permission, read, {constant, true}},
		{permission, write, {'not', {equals, "${client_id}", "reader"}}}]}`)
	topic := withForms("routing_key", `{for, [
		{permission, read, {equals, "${routing_key}", "${resource}.${name}.${vhost}.${username}"}},
		{permission, write, {'or', [
			{equals, "${routing_key}", "public"},
			{equals, "${routing_key}", "a.${variable_map.client_id}"},
			{equals, "${routing_key}", "b.${client_id}"},
			{equals, "${routing_key}", "c.${variable_map.username}"}]}}]}`)
	tags := `[
		{administrator, {equals, "${username}", "root"}},
		{monitoring, ` + allOf(`{in_group_nested, "cn=monitoring,`+groups+`"}`, not(`{equals, "${vhost}", "local"}`)) + `},
		{policymaker, ` + inVHostGroup + `},
		{management, {for, [{username, <<"carl">>, ` + not(noGroup) + `}]}}]`
	return fmt.Sprintf("{vhost_access_query, %s},\n{resource_access_query, %s},\n{topic_access_query, %s},\n{tag_queries, %s}", vhost, resource, topic, tags)
}

type accessCase struct {
	user string
	do   operation
	want decision
}

// accessCases has the decisions under accessQueries, by the query that decides.
var accessCases = map[string][]accessCase{
	"vhost": {
		{"anna", connect("users"), admitted},
		{"bert", connect("users"), refused},
		{"anna", connect("sales"), refused},
		{"bert", connect("sales"), admitted},
		{"anna", connect("local"), admitted},
		{"anna", connect("remote"), refused},
		{"anna", connect("blank"), refused},
		{"anna", connect("unlisted"), refused},
		{"anna", connect("devices"), refused},
		{"nobody", connect("/"), refused},
		{"broken", connect("/"), refused}, // has another password
		{"devices:anna", publishMQTT{"anna-1", "public"}, admitted},
		{"devices:anna", publishMQTT{"bert-1", "public"}, refused},
		{"anna", publishMQTT{"stolen", "public"}, refused},
		{"anna", request{"GET", "exchanges/users/amq.topic", ""}, admitted},
		{"anna", request{"GET", "exchanges/sales/amq.topic", ""}, refused},
	},
	"resource": {
		{"anna", declare("anna-1"), admitted},
		{"bert", declare("anna-2"), refused},
		{"anna", publish{"", "a"}, admitted},
		{"bert", publish{"", "a"}, refused},
		{"anna", publishMQTT{"writer", "public"}, admitted},
		{"anna", publishMQTT{"reader", "public"}, refused},
		{"root", request{"PUT", "queues/users/root-1", `{"durable": true}`}, admitted},
		{"anna", request{"DELETE", "queues/users/root-1", ""}, refused},
		{"root", request{"DELETE", "queues/users/root-1", ""}, admitted},
	},
	"topic": {
		{"anna", bind("topic.amq.topic./.anna"), admitted},
		{"bert", bind("topic.amq.topic./.anna"), refused},
		{"anna", bind(""), refused},
		{"anna", publish{"amq.topic", "public"}, admitted},
		{"anna", publish{"amq.topic", "private"}, refused},
		{"anna", publish{"amq.direct", "private"}, admitted},
		{"anna", publish{"amq.topic", "a."}, refused},
		{"anna", publish{"amq.topic", "c.anna"}, refused},
		{"anna", publishMQTT{"d1", "a/d1"}, admitted},
		{"anna", publishMQTT{"d2", "a/d1"}, refused},
		{"anna", publishMQTT{"d3", "b/d3"}, refused},
	},
	"tags": {
		{"root", request{"GET", "users", ""}, admitted},
		{"anna", request{"GET", "users", ""}, refused},
		{"anna", request{"GET", "nodes", ""}, admitted},
		{"anna", request{"GET", "exchanges/local/amq.topic", ""}, refused},
		{"bert", request{"GET", "whoami", ""}, refused},
		{"bert", request{"PUT", "policies/sales/p", policy}, admitted},
		{"bert", request{"PUT", "policies/local/p", policy}, refused},
		{"anna", request{"PUT", "policies/users/p", policy}, refused},
		{"carl", connect("/"), refused},
	},
}

const policy = `{"pattern": "^none$", "definition": {"max-length": 1}}`
