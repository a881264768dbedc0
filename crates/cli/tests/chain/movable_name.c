/* A preload library that resolves "localhost" to the addresses in the file ADDRESSES_FILE, in their order. The file may change
   while the process runs. glibc frees each entry of a result by itself, so several results can be joined. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **) = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!name || strcmp(name, "localhost") != 0) {
        return real(name, service, hints, result);
    }

    FILE *file = fopen(getenv("ADDRESSES_FILE"), "re");
    if (!file) {
        abort();
    }
    char address[16];
    while (fscanf(file, "%15s", address) == 1) {
        if (real(address, service, hints, result) != 0) {
            abort();
        }
        while (*result) {
            result = &(*result)->ai_next;
        }
    }
    fclose(file);
    return 0;
}
