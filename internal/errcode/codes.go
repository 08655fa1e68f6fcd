package errcode

import "slices"

// Code is the reason for an error. Scripts and other nodes depend on the values, so they must not change.
type Code string

// Header is the HTTP header that has the code of an error response.
const Header = "Warren-Error-Code"

// The codes of HTTP responses. Table has their meanings.
const (
	BadRequest         Code = "bad_request"
	Unauthorized       Code = "unauthorized"
	NoCredentials      Code = "no_credentials"
	LoginFailed        Code = "login_failed"
	LoopbackOnly       Code = "loopback_only"
	MissingTag         Code = "missing_tag"
	AccessRefused      Code = "access_refused"
	TopicRefused       Code = "topic_refused"
	WrongUserID        Code = "wrong_user_id"
	Forbidden          Code = "forbidden"
	UnknownRoute       Code = "unknown_route"
	ObjectNotFound     Code = "object_not_found"
	VHostNotFound      Code = "vhost_not_found"
	NotFound           Code = "not_found"
	MethodNotAllowed   Code = "method_not_allowed"
	Conflict           Code = "conflict"
	PreconditionFailed Code = "precondition_failed"
	Inequivalent       Code = "inequivalent"
	InUse              Code = "in_use"
	NotEmpty           Code = "not_empty"
	Locked             Code = "locked"
	NotReplicated      Code = "not_replicated"
	TooLarge           Code = "too_large"
	PublishRejected    Code = "publish_rejected"
	ImportFailed       Code = "import_failed"
	VHostLimit         Code = "vhost_limit"
	QueueLimit         Code = "queue_limit"
	ExchangeLimit      Code = "exchange_limit"
	ConnectionLimit    Code = "connection_limit"
	ChannelLimit       Code = "channel_limit"
	TooManyRequests    Code = "too_many_requests"
	Internal           Code = "internal_error"
	NotImplemented     Code = "not_implemented"
	Unavailable        Code = "unavailable"
)

// The codes that no HTTP response has.
const (
	TransactionAborted Code = "transaction_aborted"
	ReplicaIncomplete  Code = "replica_incomplete" // another replica must serve the backup
)

// Table is the source of the codes in the HTTP API's reference and in its OpenAPI document.
var Table = [...]struct {
	Code       Code
	Meaning    string
	defaultFor []int // HTTP statuses
}{
	{BadRequest, "The request is malformed or invalid", []int{400}},
	{Unauthorized, "The request is not authorized, and no more specific code applies", []int{401}},
	{NoCredentials, "The request has no credentials", nil},
	{LoginFailed, "The user name, the password or the token is wrong", nil},
	{LoopbackOnly, "The user can log in only from localhost", nil},
	{MissingTag, "The user lacks a tag that the route or the object requires", nil},
	{AccessRefused, "The user lacks a permission, or the object's name is reserved", nil},
	{TopicRefused, "The user's topic permissions do not allow the routing key", nil},
	{WrongUserID, "The message's `user_id` property names another user", nil},
	{Forbidden, "The request's origin is not allowed, or `/api/warren/authenticate` rejected the credentials", []int{403}},
	{UnknownRoute, "This node has no route with this path", nil},
	{ObjectNotFound, "The route exists, but an object in its path, other than the virtual host, does not", nil},
	{VHostNotFound, "A virtual host that the request names does not exist. The status depends on the route. " +
		"A user who may not list all virtual hosts gets this code only if the status or the body also shows it", nil},
	{NotFound, "Something else that the operation needs does not exist, such as a stream's stored offset or consumer group, or a scheduled message", []int{404}},
	{MethodNotAllowed, "The route or the object does not allow this method, or the route is disabled", []int{405}},
	{Conflict, "The state of the cluster or the node does not allow the request, as on a standby", []int{409}},
	{PreconditionFailed, "A condition does not hold. For example, the object already exists or is protected", []int{412, 428}},
	{Inequivalent, "The queue or the exchange already exists with other properties or arguments", nil},
	{InUse, "The queue has consumers, or the exchange has bindings", nil},
	{NotEmpty, "The queue has messages", nil},
	{Locked, "Another connection uses the queue exclusively", nil},
	{NotReplicated, "The queue has no replicas", nil},
	{TooLarge, "The request's body, the message or its properties exceed a size limit", nil},
	{PublishRejected, "The message was rejected as with `basic.nack`, for example because a queue is full", nil},
	{ImportFailed, "Some definitions were not imported, and the body lists them. " +
		"If all failures that have a specific code share it, such as `queue_limit`, the response has that code instead", nil},
	{VHostLimit, "The limit on virtual hosts is reached", nil},
	{QueueLimit, "A limit on queues is reached", nil},
	{ExchangeLimit, "The limit on exchanges is reached", nil},
	{ConnectionLimit, "A limit on connections is reached", nil},
	{ChannelLimit, "A limit on channels is reached", nil},
	{TooManyRequests, "A quota is exceeded, or the node is busy. Try again later", []int{429}},
	{Internal, "The request failed unexpectedly", []int{500}},
	{NotImplemented, "The node or the queue does not support the operation, such as getting messages from a stream", []int{501}},
	{Unavailable, "The node cannot perform the request now, or a health check failed", []int{503}},
}

// ForResponse returns the code for an HTTP error response. That is c if Table has it, and otherwise the default for the status.
func ForResponse(status int, c Code) Code {
	general := BadRequest
	if status >= 500 {
		general = Internal
	}
	for _, row := range Table {
		if row.Code == c {
			return c
		}
		if slices.Contains(row.defaultFor, status) {
			general = row.Code
		}
	}
	return general
}
