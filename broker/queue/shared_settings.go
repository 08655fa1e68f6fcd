package queue

// maxSharedSettings is the number of distinct settings that a group remembers. When it is reached, the cache starts empty again.
const maxSharedSettings = 64

// noSettings are the settings of a queue that is not configured yet. They are never modified.
var noSettings Settings

// sharedSettings caches recent settings without their queue names. Most queues differ only in their names, and the settings are as large as
// the rest of an idle queue. Stored settings are never modified, so the cache has no effect on the replicated state.
type sharedSettings map[Settings]*Settings

// assign sets the settings of q.
func (c sharedSettings) assign(q *Queue, s Settings) {
	q.name, s.Name = s.Name, ""
	if q.settings = c[s]; q.settings != nil {
		return
	}
	if len(c) >= maxSharedSettings {
		clear(c)
	}
	q.settings = new(s)
	c[s] = q.settings
}
