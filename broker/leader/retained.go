package leader

// RetainedLog returns the log of an engine's group, for access to retained MQTT messages. These messages belong to no queue,
// so they are read and changed without the engine's goroutine.
func RetainedLog(e *Engine) Log { return e.cfg.Log }
