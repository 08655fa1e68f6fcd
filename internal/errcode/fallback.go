package errcode

import "regexp"

// Received returns the code of an error from another process. It reads the text only if no code was sent, and returns "" for an unknown
// text. Nodes before 0.5.0 send no codes. Neither does warrenctl's AMQP tunnel, which has only RabbitMQ's fixed reply texts.
//
// Give a new error a code instead of a pattern. Where only text can pass, as in gossip or a child's output, both sides share a constant.
func Received(sent Code, text string) Code {
	if sent != "" {
		return sent
	}
	for _, old := range releasedTexts {
		if regexp.MustCompile(`(?s)^(?:[A-Z_]+ - )?(?:` + old.pattern + `)$`).MatchString(text) { // too rare to compile at every start
			return old.code
		}
	}
	return ""
}

// releasedTexts match whole texts, so that a name inside a text cannot decide the code.
var releasedTexts = [...]struct {
	code    Code
	pattern string
}{
	{ObjectNotFound, `Not Found`}, // these nodes send the same response for an unknown route
	{VHostNotFound, `vhost_not_found`},
	{NotFound, `exchange_not_found|vhost_or_user_not_found`},
	{NotReplicated, `classic_queue_not_supported`},
	{InUse, `(queue|exchange) '.*' in use`},
	{NotEmpty, `queue '.*' not empty`},
	{VHostLimit, `cannot create vhost '.*`},
	{NoCredentials, `Unauthorized`},
	{LoginFailed, `Login failed|Login was refused.*`},
	{LoopbackOnly, `User can only log in via localhost`},
	{MissingTag, `Not \w+ user|User not authorised to access object`},
	{TopicRefused, `\w+ access to topic '.*`},
	{AccessRefused, `(\w+ )?access to (queue|exchange|vhost) '.*' refused for user '.*|User not authorised to access virtual host|Access refused\.`},
	{WrongUserID, `user_id property set to '.*`},
	{ReplicaIncomplete, `its replica lacks data or disk space`},
}
