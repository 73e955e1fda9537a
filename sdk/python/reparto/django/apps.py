"""The app that has the command reparto_worker and the outbox's migration."""

from django.apps import AppConfig
from django.db.models.signals import pre_migrate

from . import _installing


class RepartoConfig(AppConfig):
    name = "reparto.django"
    label = "reparto"

    def ready(self) -> None:
        pre_migrate.connect(_installing.install_missing, sender=self)
