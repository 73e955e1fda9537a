package console

// poolWords are the texts about the calls and the workers of a function.
var poolWords = map[string]text{
	// Functions and workers that are not there.
	"FunctionIsAbsent": {
		"%s has no worker, and no task of it waits or runs. Its workers have stopped, drained or lost their connections, or none has offered this name.",
		"%s no tiene trabajadores, ni tareas en espera o en curso. Sus trabajadores se han detenido, se han retirado o han perdido la conexión, o ninguno ha ofrecido este nombre.",
	},
	"WorkerIsAbsent": {
		"%s is not connected. It has stopped, drained or lost its connection, or no worker has had this ID.",
		"%s no está conectado. Se ha detenido, se ha retirado o ha perdido la conexión, o ningún trabajador ha tenido este ID.",
	},
	"WorkerHasLeft": {
		"%s has left: it has stopped, drained or lost its connection. This console last saw it %s ago.",
		"%s se ha ido: se ha detenido, se ha retirado o ha perdido la conexión. Esta consola lo vio por última vez hace %s.",
	},
	"WorkerHasDrained": {
		"%s has drained and left. This console last saw it %s ago.",
		"%s se ha retirado y se ha ido. Esta consola lo vio por última vez hace %s.",
	},
	"FollowsFunction": {"This page shows the function as soon as it has a worker or a task.", "Esta página mostrará la función en cuanto tenga un trabajador o una tarea."},
	"FollowsWorker":   {"This page shows the worker as soon as it connects with this ID.", "Esta página mostrará el trabajador en cuanto se conecte con este ID."},
	"Successors":      {"Connected since then, from the same host and for the same function:", "Conectados desde entonces, desde la misma máquina y para la misma función:"},
	"NoWorkersOf":     {"No worker offers %s.", "Ningún trabajador ofrece %s."},
	"RemoveFilter":    {"Remove the filter", "Quitar el filtro"},
	"NoSuchFailures":  {"No task that matches has failed.", "No ha fallado ninguna tarea que coincida."},
	"FilteredBy":      {"Filtered by", "Filtrado por"},

	// Calls.
	"Calls":             {"Calls", "Llamadas"},
	"CallsOfAMinute":    {"Calls in the last minute", "Llamadas del último minuto"},
	"CallsSucceed":      {"Calls that succeed", "Llamadas correctas"},
	"PerSecond":         {"%s per second", "%s por segundo"},
	"CallsAmongThem":    {"calls among them: %s", "de ellas, llamadas: %s"},
	"RefusedInLastHour": {"Calls refused in the last hour", "Llamadas no admitidas en la última hora"},
	"CallAnswered":      {"Answered by the server", "Respondidas por el servidor"},
	"StatusesOfAMinute": {"Statuses of the server in the last minute", "Estados del servidor en el último minuto"},
	"OtherStatuses":     {"Others", "Otros"},
	"CallRejected":      {"Rejected by the handler", "Rechazadas por la función"},
	"CallTimedOut":      {"Timed out", "Sin respuesta a tiempo"},
	"CallNotStarted":    {"Ended by max-wait", "Terminadas por max-wait"},
	"CallRefused":       {"Refused", "No admitidas"},
	"CallerLeft":        {"Caller left", "El cliente se fue"},
	"CallRetried":       {"Tried again", "Reintentadas"},
	"RecentCallErrors":  {"Recent errors of calls", "Errores recientes de llamadas"},
	"CallOutcome":       {"Outcome", "Resultado"},
	"CountSince":        {"%s in %s", "%s en %s"},
	"OnlyCalls":         {"no list: calls are not stored", "sin lista: las llamadas no se guardan"},
	"IsCall":            {"a call, not stored", "una llamada, no se guarda"},
	"IsGone":            {"no longer stored", "ya no se guarda"},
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

	// Problems; see also problemLooks.
	"OverloadKind": {"Overload", "Sobrecarga"},
	"Pools":        {"Pools of workers", "Grupos de trabajadores"},
	"SetInFile": {
		"Set that in the file of --functions, which has this function's limits.",
		"Fíjelo en el archivo de --functions, que tiene los límites de esta función.",
	},
}
