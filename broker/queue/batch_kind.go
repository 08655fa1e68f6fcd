package queue

// IsPublish reports whether a batch consists of messages, without commands.
func IsPublish(batch []byte) bool { return isKind(batch, kindPublish) }

// IsControl reports whether a batch consists of commands, without messages.
func IsControl(batch []byte) bool { return isKind(batch, kindControl) }
