package workload

import "fmt"

// withTrace adds a trace context to a message's headers if c.Traced is set. The headers may be nil.
func (c *Clients) withTrace(headers map[string]any) map[string]any {
	if !c.Traced {
		return headers
	}
	if headers == nil {
		headers = make(map[string]any)
	}
	headers["traceparent"] = fmt.Sprintf("00-%032x-%016x-01", c.traces.Add(1), 1)
	return headers
}

// TracedMessages returns the number of messages that were given a trace context.
func (c *Clients) TracedMessages() int64 { return c.traces.Load() }
