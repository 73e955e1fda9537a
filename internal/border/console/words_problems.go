package console

// problemWords are the texts of the list of problems, and of the figures beside it.
var problemWords = map[string]text{
	"Problems":            {"Problems", "Problemas"},
	"NoProblems":          {"No problems found.", "No se han encontrado problemas."},
	"MoreOfAKind":         {"Further problems of this kind: %s.", "Más problemas de este tipo: %s."},
	"NotChecked":          {"%s could not be checked: %s", "%s: no se ha podido comprobar: %s"},
	"TooManyToCheck":      {"%s: too many to check all. There may be further problems.", "%s: hay demasiado que comprobar. Puede haber más problemas."},
	"BalancersNotChecked": {"Not fully checked: %s.", "Sin comprobar del todo: %s."},

	// Their kinds.
	"StoreKind":    {"Store", "Almacén"},
	"LinkKind":     {"Link", "Enlace"},
	"FailuresKind": {"Failures", "Fallos"},
	"WaitingKind":  {"Waiting", "En espera"},

	// Balancers.
	"StoreFails":   {"The store fails, so no tasks can be enqueued: %s", "El almacén falla y no se pueden encolar tareas: %s"},
	"IsDraining":   {"The balancer is stopping and accepts no new tasks.", "El balanceador se está deteniendo y no acepta tareas nuevas."},
	"IsStalled":    {"The balancer is stalled: %s. Remedy: %s.", "El balanceador no avanza: %s. Remedio: %s."},
	"InDatabase":   {"In the database: %s. Remedy: %s.", "En la base de datos: %s. Remedio: %s."},
	"IsSilent":     {"The balancer %s does not answer.", "El balanceador %s no responde."},
	"PeerIsSilent": {"The balancer %s does not answer through the link.", "El balanceador %s no responde por el enlace."},
	"Unadopted":    {"Tasks that wait for a balancer to adopt them: %s.", "Tareas que esperan a que un balanceador las adopte: %s."},

	// Tasks.
	"InLastHour":         {"%s: %s in the last hour.", "%s: %s en la última hora."},
	"OtherFunctions":     {"Other functions", "Otras funciones"},
	"OneFailedTask":      {"1 failed task", "1 tarea fallida"},
	"SoManyFailedTasks":  {"%s failed tasks", "%s tareas fallidas"},
	"OneExpiredTask":     {"1 expired task", "1 tarea caducada"},
	"SoManyExpiredTasks": {"%s expired tasks", "%s tareas caducadas"},
	"OneRetry":           {"1 retry", "1 reintento"},
	"SoManyRetries":      {"%s retries", "%s reintentos"},
	"NoneKept":           {"The store has none of them: they were retried or deleted.", "El almacén no tiene ninguna: se han reintentado o eliminado."},
	"NoWorker":           {"No worker offers %s. Tasks that wait: %s.", "Ningún trabajador ofrece %s. Tareas en espera: %s."},
	"PausedWaiting":      {"%s is paused. Tasks that wait: %s.", "%s está en pausa. Tareas en espera: %s."},
	"LimitedWaiting":     {"%s is at a limit. Tasks that wait: %s.", "%s está en su límite. Tareas en espera: %s."},
	"BehindWaiting":      {"The workers of %s are behind. Tasks that wait: %s.", "Los trabajadores de %s van con retraso. Tareas en espera: %s."},
	"SlotsHeld":          {"%s holds their slots, one for %s.", "%s ocupa sus plazas, una desde hace %s."},
	"OldestTasks":        {"Oldest tasks", "Tareas más antiguas"},
	"OldestHasWaited":    {"The oldest has waited %s.", "La más antigua lleva %s."},

	// Workers.
	"HungHandlers": {"%s: hung handlers hold %s of %s slots", "%s: hay tareas atascadas en %s de %s plazas"},
	"HungCure": {
		"Their jobs may wait for them. If this lasts, restart the worker, and let handlers return when they are cancelled.",
		"Sus trabajos pueden estar esperándolas. Si persiste, reinicie el trabajador y haga que terminen al cancelarse.",
	},
	"KeepsDying":     {"%s from %s keeps dying: lost %s times in the last hour, last %s ago (%s).", "%s, desde %s, se cae una y otra vez: perdido %s veces en la última hora, la última hace %s (%s)."},
	"LossBroken":     {"its connection broke", "su conexión se cortó"},
	"LossSilent":     {"it sent no heartbeat", "dejó de dar señal"},
	"LossNotReading": {"it stopped reading", "dejó de leer"},
	"LossReplaced":   {"another worker took its id", "otro trabajador tomó su id"},

	// Schedules.
	"ScheduleBlocked":   {"blocked (%s)", "bloqueada (%s)"},
	"LastRunFailed":     {"the last run failed", "la última ejecución falló"},
	"LastRunsFailed":    {"the last %s runs failed", "las últimas %s ejecuciones fallaron"},
	"OneRunSkipped":     {"1 run skipped", "1 ejecución omitida"},
	"SoManyRunsSkipped": {"%s runs skipped", "%s ejecuciones omitidas"},

	// Figures.
	"CanBeRetried":     {"%s kept for a retry", "guardadas para reintentar: %s"},
	"FailedInLastHour": {"Failed in the last hour", "Fallidas en la última hora"},
	"SoManyIn":         {"%s new per second", "%s nuevas por segundo"},
	"SlotsFree":        {"%s of %s slots free", "%s de %s plazas libres"},
	"WorkersAndSlots":  {"workers: %s, free slots: %s", "trabajadores: %s, plazas libres: %s"},
	"OldestIs":         {"longest wait: %s", "mayor espera: %s"},
	"P99Is":            {"99th percentile: %s", "percentil 99: %s"},
	"Details":          {"Details", "Detalles"},
	"SinceStart":       {"Counts begin when the balancer starts, and again after the function had no worker and no task.", "Los recuentos empiezan al arrancar el balanceador, y de nuevo si la función se queda sin trabajadores ni tareas."},
}
