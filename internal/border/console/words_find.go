package console

// searchHint follows the sentence that a search has no result.
var searchHint = text{
	"Give the beginning of an id, a function, a part of an error's message, " +
		"or a whole key, type of error or reason. Calls are not stored, so they can't be found.",
	"Escribe el principio de un id, una función, parte del mensaje de un error, " +
		"o una clave, un tipo de error o un motivo enteros. Las llamadas no se guardan, y no se pueden buscar.",
}

// findWords are the texts of the search, and of a console without tasks.
var findWords = map[string]text{
	"FindTask":     {"Id, function, key or error", "Id, función, clave, error"},
	"NothingFound": {"Nothing was found. " + searchHint.en, "No se ha encontrado nada. " + searchHint.es},
	"NoSuchTask": {
		"No task has this id. It may have been deleted, or its retention may have passed. Calls are not stored.",
		"Ninguna tarea tiene este id. Puede que se haya eliminado, o que haya vencido su retención. " +
			"Las llamadas no se guardan.",
	},
	"ChangedBefore": {"In this state since before (UTC)", "En este estado desde antes de (UTC)"},
	"ErrorMessage":  {"Message contains", "El mensaje contiene"},
	"ErrorGroup":    {"Message", "Mensaje"},
	"OnlyUnhandled": {"Failure that no parent has handled", "Fallo que ninguna tarea madre ha tratado"},
	"IgnoreCase":    {"Ignore case", "Ignorar mayúsculas"},
	"ChangesNeedCase": {
		"This list ignores case. To change all tasks that match, choose one spelling:",
		"Esta lista ignora las mayúsculas. Para cambiar todas las tareas que coinciden, elige una grafía:",
	},
	"OtherMessages":  {"Tasks with other messages: %s.", "Tareas con otros mensajes: %s."},
	"DependsOn":      {"Depends on the task", "Depende de la tarea"},
	"OnlyWaiting":    {"Waits for tasks or an answer", "Espera tareas o una respuesta"},
	"OnlyManual":     {"Is a manual task", "Es una tarea manual"},
	"AllThatMatch":   {"All that match", "Todas las que coinciden"},
	"SearchGoesOn":   {"Nothing among the newest tasks.", "Nada entre las tareas más recientes."},
	"ContinueSearch": {"Search further", "Seguir buscando"},

	"NoPages": {"No page for this token", "Ninguna página para este token"},
	"NoPagesMeans": {
		"The console needs one of the rights observe, administer, submit, answer and schedule. " +
			"Sign out, and sign in with a token that has one.",
		"La consola necesita uno de los permisos observe, administer, submit, answer y schedule. " +
			"Cierra la sesión, y entra con un token que tenga alguno.",
	},

	"FirstSteps": {"First steps", "Primeros pasos"},
	"ConnectWorker": {
		"Connect a worker. This one offers the functions echo, sleep and sum:",
		"Conecta un trabajador. Este ofrece las funciones echo, sleep y sum:",
	},
	"EnqueueTask":  {"Enqueue a task, in another terminal:", "Encola una tarea, en otro terminal:"},
	"CommandsNeed": {"Both need a token: add --token-file FILE.", "Ambos necesitan un token: añade --token-file ARCHIVO."},
}
