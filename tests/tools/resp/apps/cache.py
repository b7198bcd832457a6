"""A web page for Django's cache. `?key=KEY` shows a value. `&set=VALUE` sets it, `&seconds=N` gives it a lifetime, and
`&end` deletes it. Each value is stored under two keys, in order to test multi-key functions such as set_many().

    /usr/bin/python3 cache.py PORT REDIS_PORT
"""

import json
import sys
from wsgiref.simple_server import make_server

import django
from django.conf import settings
from django.core.cache import cache
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

port, redis_port = sys.argv[1:]


def page(request):
    asked = request.GET
    keys = [asked["key"], asked["key"] + ":copy"]
    if "set" in asked:
        cache.set_many(dict.fromkeys(keys, asked["set"]), timeout=int(asked.get("seconds", 3600)))
    elif "end" in asked:
        cache.delete_many(keys)
    found = cache.get_many(keys)
    values = [found.get(key) for key in keys]
    if values[0] != values[1]:
        raise ValueError(f"expected two equal values, found {values}")
    return HttpResponse(json.dumps(values[0]))


urlpatterns = [path("", page)]
settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"redis://127.0.0.1:{redis_port}/0"}},
    ROOT_URLCONF=__name__,
)
django.setup()
make_server("127.0.0.1", int(port), get_wsgi_application()).serve_forever()
