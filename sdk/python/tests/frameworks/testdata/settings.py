SECRET_KEY = "for tests"
TIME_ZONE = "Europe/Madrid"
INSTALLED_APPS = ["shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
