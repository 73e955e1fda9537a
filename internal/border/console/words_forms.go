package console

// formWords are the texts of forms and of their notices.
var formWords = map[string]text{
	"TheTask":      {"The task %s", "La tarea %s"},
	"TheFunction":  {"The function %s", "La función %s"},
	"TheWorker":    {"The worker %s", "El trabajador %s"},
	"TheSchedule":  {"The schedule %s", "La programación %s"},
	"TheSelection": {"The selection of tasks", "La selección de tareas"},
	"TheNewTask":   {"The new task", "La tarea nueva"},

	"Outdated": {
		"Nothing was done. %s had changed since your page was shown. Here is the new state.",
		"No se ha hecho nada. %s había cambiado desde que se mostró tu página. Este es el nuevo estado.",
	},
	"Gone": {"Nothing was done. %s was already gone.", "No se ha hecho nada. %s ya no estaba."},
	"InputIsKept": {
		"The form has kept your input. Check it, and send it again.",
		"El formulario conserva lo que escribiste. Revísalo y envíalo de nuevo.",
	},
	"StoredMeanwhile": {"This has been changed meanwhile, to: %s", "Esto se ha cambiado entretanto, a: %s"},
	"YourText":        {"Your text, which was not sent:", "Tu texto, que no se ha enviado:"},
	"SessionEnded": {
		"Nothing was done, because your session had ended. Sign in, and repeat your last click.",
		"No se ha hecho nada, porque tu sesión había terminado. Inicia sesión y repite tu último clic.",
	},
	"CorrectField": {"Nothing was done. Correct the marked field.", "No se ha hecho nada. Corrige el campo marcado."},
	"FormLost":     {"Your last click had no effect. Repeat it.", "Tu último clic no ha tenido efecto. Repítelo."},
	"UpdatesWait":  {"Updates wait while you point at a button.", "La actualización espera mientras señalas un botón."},

	"TaskRetried":     {"You have retried the task %s.", "Has reintentado la tarea %s."},
	"TaskCancelled":   {"You have cancelled the task %s.", "Has cancelado la tarea %s."},
	"SignalSent":      {"You have sent the signal to the task %s.", "Has enviado la señal a la tarea %s."},
	"TaskRunsNow":     {"You have ended the wait of the task %s.", "Has terminado la espera de la tarea %s."},
	"HasApproved":     {"You have approved the task %s.", "Has aprobado la tarea %s."},
	"HasRejected":     {"You have rejected the task %s.", "Has rechazado la tarea %s."},
	"HasPaused":       {"You have paused the function %s.", "Has pausado la función %s."},
	"HasResumed":      {"You have resumed the function %s.", "Has reanudado la función %s."},
	"HasSetLimits":    {"You have set the limits of the function %s.", "Has fijado los límites de la función %s."},
	"SchedulePaused":  {"You have paused the schedule %s.", "Has pausado la programación %s."},
	"ScheduleResumed": {"You have resumed the schedule %s.", "Has reanudado la programación %s."},
	"RunAdded":        {"You have added a run to the schedule %s.", "Has añadido una ejecución a la programación %s."},
	"RunSkipped": {
		"The schedule %s has skipped your run. The last runs show why.",
		"La programación %s ha omitido tu ejecución. Las últimas ejecuciones indican el motivo.",
	},
	"Backfilled": {
		"You have backfilled the schedule %s. Ticks in the period: %s.",
		"Has recuperado la programación %s. Instantes del periodo: %s.",
	},
	"TicksExisted": {
		"Ticks that do not run again, because their tasks still exist: %s.",
		"Instantes que no se repiten, porque sus tareas aún existen: %s.",
	},

	"DrainWorker":  {"Drain the worker %s?", "¿Vaciar el trabajador %s?"},
	"DrainIt":      {"Drain this worker", "Vaciar este trabajador"},
	"DrainingLate": {"This worker is already draining.", "Este trabajador ya se está vaciando."},
	"DrainIsFinal": {
		"This can't be undone: only a new start brings it back.",
		"No se puede deshacer: solo vuelve si se inicia de nuevo.",
	},
	"HasDrained": {
		"You have asked the worker %s to finish its tasks and leave.",
		"Has pedido al trabajador %s que termine sus tareas y se vaya.",
	},

	"NoTaskSelected": {"Nothing was done. Select at least one task.", "No se ha hecho nada. Elige al menos una tarea."},
	"ChangedTasks":   {"You have changed: %s.", "Has cambiado: %s."},
	"HadFinished":    {"Tasks that had already finished: %s.", "Tareas que ya habían terminado: %s."},
	"HadChanged": {
		"Tasks that had changed since your page was shown, and were left alone: %s.",
		"Tareas que habían cambiado desde que se mostró tu página, y no se han tocado: %s.",
	},
	"WereRefused":   {"Tasks that were refused: %s, such as %s (%s).", "Tareas rechazadas: %s, como %s (%s)."},
	"WereCancelled": {"Tasks among them that were cancelled: %s.", "Tareas entre ellas que fueron canceladas: %s."},
	"OnlyFailed":    {"Retry only the failed ones …", "Reintentar solo las fallidas …"},

	"FunctionLimits": {"Concurrency and rate of the function", "Concurrencia y ritmo de la función"},
	"KeyLimits":      {"Concurrency and rate of each key", "Concurrencia y ritmo de cada clave"},
	"LimitsForKeys":  {"Limits for some keys", "Límites para algunas claves"},
	"AtALimit":       {"At a limit", "Al alcanzar un límite"},
	"OrderOfKeys":    {"Order and debounce", "Orden y espera"},
	"Balancing":      {"Balancing", "Reparto entre trabajadores"},
	"TaskDefaults":   {"Defaults for tasks", "Valores por defecto de las tareas"},
}
