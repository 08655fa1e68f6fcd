package doctor

// explainStandby completes a finding about the pair. It leaves out the last error, which may name a queue that the user may not see.
func explainStandby(f *Finding) {
	const check = "warrenctl standby_status shows the last error. Check that both clusters run and reach each other's management port."
	evidence, remedy := "A promotion now would lose the messages that were confirmed after the recovery point.", check
	switch f.Cause {
	case "copying":
		evidence = "The standby has no recovery point, so it cannot be promoted."
		remedy = "Wait for the copy to finish. warrenctl standby_status shows the bytes left."
	case "switching":
		evidence = "Clients may be refused until it ends."
		remedy = "If this lasts, run warrenctl switchover --abort on the standby. " +
			"If the standby is lost, run warrenctl promote --force on the fenced cluster."
	case "stopped":
		remedy = "warrenctl standby_status shows the reason. " +
			"On the standby, run warrenctl follow --overwrite to copy again, or promote --force to use its data."
	case "fenced":
		evidence = "It refuses clients, and may hold messages that the new primary lacks."
		remedy = "Save those messages with warrenctl backup --unreplicated. " +
			"Then make this cluster the standby with warrenctl follow --overwrite."
	case "diverged":
		evidence = "Nothing is copied, and the old primary may serve clients until this cluster reaches it."
		remedy = "Run warrenctl follow --overwrite on the old primary. If it is gone for good, run warrenctl forget_standby here."
	}
	f.Evidence, f.Remedy = []string{evidence}, remedy
}
