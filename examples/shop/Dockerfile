FROM busybox:1.37
COPY site /site
USER 65532
CMD ["sh", "-c", "trap exit TERM; httpd -f -p 8080 -h /site & wait"]
