bytes() { od -An -tx1 -j "$1" -N "$2" dump 2> /dev/null | tr -d ' \n'; }
damaged() {
  case "$(tail -c 2000 unpack.log)" in *'No space left'* | *'quota exceeded'*) exit @NO_SPACE@ ;; esac
  echo "$1"
  exit @DAMAGED@
}
for program in find od tail tr wc; do
  command -v $program > /dev/null || { echo $program; exit @NO_PROGRAM@; }
done
: > unpack.log
for layer in 1 2 3 4; do
  [ -f dump ] || break
  [ -s dump ] || exit @EMPTY@
  case "$(bytes 0 6)" in
    1f8b*) program=gzip ;;
    28b52ffd*) program=zstd ;;
    425a68*) program=bzip2 ;;
    fd377a585a00) program=xz ;;
    04224d18*) program=lz4 ;;
    000000000000) [ "$(tr -d '\000' < dump | head -c 1 | wc -c)" -eq 1 ] && break; exit @EMPTY@ ;;
    *) [ "$(bytes 257 5)" = 7573746172 ] || break; program=tar ;;
  esac
  if [ $program = tar ]; then
    [ $(($(wc -c < dump) % 512)) = 0 ] && [ "$(tail -c 1024 dump | tr -d '\000' | wc -c)" -eq 0 ] || damaged tar
    command -v tar > /dev/null || break
    mkdir unpacked && tar -xof dump -C unpacked 2> unpack.log || damaged tar
    rm dump
    chmod -R u+rwX unpacked
    if [ "$(find unpacked -type f | wc -l)" -eq 1 ]; then
      mv "$(find unpacked -type f)" dump && rm -r unpacked
    else
      mv unpacked dump
    fi
  else
    command -v $program > /dev/null || { echo $program; exit @NO_PROGRAM@; }
    $program -dc < dump > unpacked 2> unpack.log || damaged $program
    mv unpacked dump
  fi
done
[ -n "$(find dump -type f -size +0c | head -n 1)" ] || exit @EMPTY@
chmod -R a+rwX dump
