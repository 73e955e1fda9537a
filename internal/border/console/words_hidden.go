package console

// hiddenWords replace the words of the same keys for a caller that does not see all tasks. The balancer reports a
// hidden task like one that does not exist, so each of these texts is true in both cases.
var hiddenWords = map[string]text{
	"MISSING":    {"not visible to you", "no visible para ti"},
	"IsGone":     {"not visible to you", "no visible para ti"},
	"NoTasks":    {"No task that you may see matches.", "No coincide ninguna tarea que puedas ver."},
	"NoFailures": {"No task that you may see has failed.", "No ha fallado ninguna tarea que puedas ver."},
	"NothingFound": {
		"No task that you may see matches. " + searchHint.en,
		"No coincide ninguna tarea que puedas ver. " + searchHint.es,
	},
	"NoSuchTask": {
		"No task with this id is visible to you. Your rights cover your own tasks, and those that you may answer.",
		"Ninguna tarea con este id es visible para ti. " +
			"Tus permisos abarcan tus propias tareas, y las que puedes responder.",
	},
	"Gone": {
		"Nothing was done. %s is not visible to you now.",
		"No se ha hecho nada. %s ya no es visible para ti.",
	},
}
