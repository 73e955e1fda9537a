package console

// taskWords are the texts about a task's attempts, output and defaults.
var taskWords = map[string]text{
	"AttemptsText":           {"%d made, %d failed, %d lost.", "%d en total, %d fallidos, %d perdidos."},
	"AttemptsLimit":          {"The task fails once %d have failed.", "La tarea falla cuando han fallado %d."},
	"RetryThemAndDependents": {"Retry these tasks and their dependents (%s)", "Reintentar estas tareas y sus dependientes (%s)"},
	"AlsoDependencies":       {"Further tasks that must run first, and are retried too: %s.", "Otras tareas que deben ejecutarse antes y también se reintentan: %s."},
	"LeftOutDependents":      {"Dependents that stay cancelled: %s.", "Dependientes que siguen canceladas: %s."},
	"LeftOutRefused":         {"Tasks that are left out because a dependency can't be retried with them, they are children, or you may not submit them: %s. Retry one by itself to run it or to see why it can't run.", "Tareas que se omiten porque una dependencia no se puede reintentar con ellas, son hijas o no tienes permiso para enviarlas: %s. Reintenta una por separado para ejecutarla o ver por qué no es posible."},
	"HasLeftOut":             {"Tasks left out: %s.", "Tareas omitidas: %s."},
	"LeftOutNeeded":          {"Tasks that are left out because dependents still need them: %s.", "Tareas que se omiten porque sus dependientes aún las necesitan: %s."},
	"RetryNotRequested":      {"No attempt followed: the handler did not ask for a retry.", "No hubo otro intento: el manejador no pidió un reintento."},
	"AttemptsUsed":           {"No attempt followed: the attempts are used up (at most %d).", "No hubo otro intento: se agotaron los intentos (%d como máximo)."},
	"TimeToLiveEnded":        {"No attempt followed: the time to live ended before another could begin.", "No hubo otro intento: el tiempo de vida terminó antes de que pudiera empezar."},
	"WorkersLost":            {"No attempt followed: too many workers were lost while they ran the task.", "No hubo otro intento: se perdieron demasiados trabajadores mientras ejecutaban la tarea."},
	"StackOf":                {"Stack of attempt %d", "Pila del intento %d"},
	"DefaultMaxAttempts":     {"Attempts, for tasks that set none", "Intentos, para las tareas que no los fijan"},
	"DefaultAttemptTimeout":  {"Time limit of an attempt, for tasks that set none, such as 30s", "Límite de tiempo de un intento, para las tareas que no lo fijan, como 30s"},
	"DefaultRetention":       {"Retention, for tasks that set none, such as 7d", "Retención, para las tareas que no la fijan, como 7d"},
	"Stack":                  {"Stack", "Pila"},
	"Log":                    {"Log", "Registro"},
	"Output":                 {"Output", "Salida"},
	"OnlyEnd":                {"This is only the end.", "Esto es solo el final."},
	"OutputUnread":           {"The log and the output could not be read: %s", "No se han podido leer el registro y la salida: %s"},
	"OutputSkipped":          {"Items of the log and the output that were dropped: %s.", "Elementos del registro y la salida que se han descartado: %s."},
	"Withheld":               {"You may not see the payload, the result, the output, the log and stacks.", "No puedes ver los datos de entrada, el resultado, la salida, el registro ni las pilas."},
}
