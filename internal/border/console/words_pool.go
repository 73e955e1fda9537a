package console

// poolWords are the texts about the calls and the workers of a function.
var poolWords = map[string]text{
	// Calls.
	"Calls":            {"Calls", "Llamadas"},
	"CallsOfAMinute":   {"Calls in the last minute", "Llamadas del último minuto"},
	"CallsSucceed":     {"Calls that succeed", "Llamadas correctas"},
	"PerSecond":        {"%s per second", "%s por segundo"},
	"CallsAmongThem":   {"calls among them: %s", "de ellas, llamadas: %s"},
	"CallRejected":     {"Rejected by the handler", "Rechazadas por la función"},
	"CallTimedOut":     {"Timed out", "Sin respuesta a tiempo"},
	"CallNotStarted":   {"Ended by max-wait", "Terminadas por max-wait"},
	"CallRefused":      {"Refused", "No admitidas"},
	"CallerLeft":       {"Caller left", "El cliente se fue"},
	"CallRetried":      {"Tried again", "Reintentadas"},
	"RecentCallErrors": {"Recent errors of calls", "Errores recientes de llamadas"},
	"CallOutcome":      {"Outcome", "Resultado"},
	"CountSince":       {"%s in %s", "%s en %s"},
	"CallsNotStored": {
		"Calls are not stored, so they are not listed here. A function's page has the recent errors of its calls.",
		"Las llamadas no se guardan, y no aparecen aquí. La página de cada función tiene sus errores recientes.",
	},

	// Workers.
	"TaskShare":    {"Share of tasks", "Parte de las tareas"},
	"WorkerErrors": {"Errors", "Errores"},
	"MeanRunTime":  {"Mean run time", "Duración media"},
	"LastError":    {"Last error", "Último error"},
	"SoManyOf":     {"%s of %s", "%s de %s"},
	"TimesSlower":  {"%s × slower", "%s × más lento"},
	"ManyErrors":   {"many errors", "muchos errores"},
	"IsStuck":      {"stuck", "atascado"},
	"RecentTasks":  {"Recent tasks", "Tareas recientes"},
	"WorstWorkers": {"These are the first %s of %s workers, the worst first.", "Son los primeros %s de %s trabajadores, los peores primero."},
	"FiguresMean": {
		"The figures cover the function's latest tasks, at least 15 s of them. Errors include the timeouts that count against a worker.",
		"Las cifras abarcan las últimas tareas de la función, al menos 15 s. Los errores incluyen los plazos vencidos que se le imputan.",
	},
	"FiguresOfBalancer": {
		"Each row has the figures of the balancer that it names.", "Cada fila tiene las cifras del balanceador que nombra.",
	},

	// Problems. Each text begins with the function or the worker.
	"OverloadKind": {"Overload", "Sobrecarga"},
	"Pools":        {"Pools of workers", "Grupos de trabajadores"},
	"IsOverloaded": {
		"%s is overloaded: its calls wait about %s, and start too late for their callers.",
		"%s está sobrecargada: sus llamadas esperan unos %s, y empiezan demasiado tarde.",
	},
	"CallersHangUp": {
		"They hang up before their timeout, so let them send the time that they really wait.",
		"Los clientes cuelgan antes de su plazo: haga que envíen el tiempo que esperan de verdad.",
	},
	"CureOverload": {
		"Add workers, or end the calls that would start too late:",
		"Añada trabajadores, o termine las llamadas que empezarían tarde:",
	},
	"HasTooManySlots": {
		"%s is overloaded: its calls wait inside workers that have too many slots. %s has %s; a call takes %s at an idle worker, and now %s.",
		"%s está sobrecargada: sus llamadas esperan en trabajadores con demasiadas plazas. %s tiene %s; una llamada tarda %s en uno libre, y ahora %s.",
	},
	"CureTooManySlots": {
		"Set each worker's slots to what it really runs at once. Until then, limit the function. For N, put how many calls all its workers can run at once:",
		"Dé a cada trabajador tantas plazas como ejecuta a la vez. Hasta entonces, limite la función. N es cuántas llamadas ejecutan a la vez todos juntos:",
	},
	"SetInFile": {
		"Set that in the file of --functions, which has this function's limits.",
		"Fíjelo en el archivo de --functions, que tiene los límites de esta función.",
	},
	"ReachesMaxWait": {
		"%s: calls reach the max-wait of %s, and end unstarted. If this lasts, the function is overloaded: add workers, raise the limit that the calls wait for, or move long jobs to other workers.",
		"%s: hay llamadas que alcanzan el max-wait de %s, y terminan sin empezar. Si dura, hay sobrecarga: añada trabajadores, suba el límite que las retiene, o lleve los trabajos largos a otros.",
	},
	"FunctionFails": {
		"%s is failing: five tasks in a row have failed, and no worker has succeeded since.",
		"%s está fallando: cinco tareas seguidas, y ningún trabajador ha acertado después.",
	},
	"CheckHandler": {
		"Check the handler, the services that it uses, and the payloads.", "Revise el código, los servicios que usa, y los datos.",
	},
	"CheckTimeouts": {
		"Check what the handler waits for, and whether the timeout and the attempt timeout are long enough.",
		"Revise a qué espera el código, y si el plazo de la llamada y el de cada intento son suficientes.",
	},
	"LosesCallsWithoutWorker": {
		"No worker offers %s, so its calls are lost. Start one.", "Ningún trabajador ofrece %s, y sus llamadas se pierden. Arranque uno.",
	},
	"LosesCallsInPause": {"%s is paused, so its calls are lost. Resume it:", "%s está en pausa, y sus llamadas se pierden. Reanúdela:"},
	"KeepsFailing": {
		"%s is failing: five or more tasks of %s in a row, while other workers succeed. See its log, and repair or drain it:",
		"%s está fallando: cinco o más tareas seguidas de %s, mientras otros funcionan. Revise su registro, y repárelo o retírelo:",
	},
	"CallsTimeOut": {
		"%s: over a fifth of its calls time out. Look for slow or stuck workers. If there are none, add workers, or give the calls more time.",
		"%s: más de un quinto de sus llamadas agota su plazo. Busque trabajadores lentos o atascados. Si no hay, añada más, o alargue el plazo.",
	},
}
